"""One change answers all findings, and counts as verified only if nothing is left with it."""

import io
from pathlib import Path

import pytest
from rich.console import Console
from scripted_labs import Happening, ScriptedLabs, report_of

from outlast._internal.assess.report import html, junit
from outlast._internal.assess.report.terminal import print_assessment_summary
from outlast._internal.assess.request import StartForecast
from outlast._internal.base.config import load_cluster
from outlast._internal.compat.assessor import AssessmentRequest, Assessor
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import ConfigChange, FindingKind
from outlast._internal.results.history.assessment_store import load_assessment
from outlast._internal.results.history.review import ReviewItem


def loss(drill, spec):
    return Happening(lost=5 * (drill.name.endswith("partition") and spec.sync == "off"))


def summary(result):
    console = Console(file=io.StringIO(), width=100)
    print_assessment_summary(console, result, "last")
    return " ".join(console.file.getvalue().split())


@pytest.mark.parametrize("is_curable", [True, False])
async def test_a_side_effect_on_another_failure_extends_the_change_or_refutes_it(assess, is_curable):
    def script(drill, spec):
        is_cured = is_curable and "retry_timeout" in spec.patroni
        is_slow = drill.name == "manager" and spec.sync == "on" and not is_cured
        return Happening(outage_s=98.0) if is_slow else loss(drill, spec)

    result = await assess(ScriptedLabs(script), rto_s=30, changes=lambda _: (ConfigChange("a", "+x\n"),))
    assert result.recommendation.settings == {"sync": "on"} | (
        {"patroni.retry_timeout": 4} if is_curable else {}
    )
    assert result.recommendation.verified is result.findings[0].remedy.verified is is_curable
    row = "manager none 1.0 s no loss, " + ("1.0 s" if is_curable else "98.0 s [FAIL]")
    assert row in summary(result) and "With the fix" in html(result)
    assert ("an RTO above 98 s" in summary(result)) is not is_curable
    assert Path(result.patch_file).read_text() == "+x\n"
    assert any("With only sync=on" in one and "98.0 s" in one for one in result.warnings) is is_curable
    assert load_assessment(Path(result.store)) == result


async def test_a_loss_in_one_run_of_three_needs_six_clean_runs(assess):
    labs = ScriptedLabs(lambda *_: Happening(lost=len(labs.runs) == 1))
    assert (await assess(labs)).recommendation.verified
    assert [spec.sync for drill, spec in labs.runs if drill.name == "partition"].count("on") == 6


@pytest.mark.parametrize(("losing", "runs"), [({"partition"}, 5), ({"partition", "manager", "blip"}, 3)])
async def test_failures_that_one_remedy_cures_stand_in_for_repeats(assess, losing, runs):
    labs = ScriptedLabs(lambda drill, spec: Happening(lost=5 * (drill.name in losing and spec.sync == "off")))
    assert (await assess(labs)).recommendation.verified
    assert [spec.sync for _, spec in labs.runs].count("off") == runs


async def test_a_fix_that_ends_automatic_recovery_asks_for_a_third_node(assess, monkeypatch):
    monkeypatch.setattr(type(system("streaming")), "remedies", lambda *_: [Remedy({"sync": "strict"}, "")])
    result = await assess(
        ScriptedLabs(loss), spec=load_cluster("streaming", ["nodes=2", "sync=off", "ports={}"])
    )
    assert result.recommendation is None
    assert "ends automatic recovery" in summary(result) and "Add a third node" in summary(result)


@pytest.mark.parametrize(("severity", "verdict"), [("error", "fail"), ("warning", "pass")])
async def test_an_error_in_the_files_fails_although_every_drill_passes(assess, severity, verdict):
    review = (ReviewItem(file="db1.yml", line=7, severity=severity, summary="fsync is <off>"),)
    result = await assess(ScriptedLabs(lambda *_: Happening()), review=review)
    assert result.verdict == verdict
    assert {"error": "Error db1.yml:7: fsync", "warning": "found 1 warning"}[severity] in summary(result)
    assert all("fsync is &lt;off&gt;" in text for text in (html(result), junit(result)))


async def test_a_change_is_not_verified_while_an_error_remains(assess):
    error = ReviewItem(
        file="db1.yml", line=5, severity="error", summary="one etcd", correction="Add two members."
    )
    change = (await assess(ScriptedLabs(loss), review=(error,))).recommendation
    assert not change.verified and change.result.endswith("one etcd. Add two members.")


async def test_an_outage_that_never_ended_is_a_lower_bound_that_no_rto_accepts(assess):
    def script(drill, spec):
        end = report_of(drill, Happening(outage_s=47.0 if drill.name == "manager" else 1.0))
        (outage,) = (one for one in end.document["checks"] if one["name"] == "outage")
        outage["evidence"][0]["details"]["ended"] = drill.name != "manager"
        return end

    text = summary(await assess(ScriptedLabs(script), rto_s=30))
    assert "manager none >47.0 s [a] [FAIL]" in text and "RTO above" not in text


async def test_a_cluster_that_does_not_start_is_reported_with_its_own_error(assess):
    error = {"kind": "cluster", "message": "Patroni cannot clone db3:\n    no such method: base_backup"}
    error["hint"] = "the hosts' logs are in /logs"
    result = await assess(ScriptedLabs(lambda *_: RunEnd(3, {"error": error})))
    assert result.verdict == "unknown"
    assert "does not start. Patroni cannot clone db3: no such method: base_backup" in summary(result)
    assert "logs are in /logs" in summary(result)
    assert summary(result).count("no such method") == 1


@pytest.mark.parametrize("corrections_help", [True, False])
async def test_the_corrections_get_a_round_before_a_remedy_that_erases_data(
    assess, monkeypatch, corrections_help
):
    erase = Remedy({"patroni.loop_wait": 1}, "It erases data.", erases_data=True)

    def remedied(_self, _spec, settings):
        texts = ["patroni.retry_timeout=4"]  # stands for the corrections
        if erase.settings.keys() <= settings.keys():
            texts.append("patroni.loop_wait=1")
        return load_cluster("patroni", ["profile=fast", "sync=off", "ports={}", *texts])

    def script(_drill, spec):
        is_corrected = corrections_help and "retry_timeout" in spec.patroni
        return Happening(rejoins=is_corrected or "loop_wait" in spec.patroni)

    monkeypatch.setattr(type(system("patroni")), "remedies", lambda *_: [erase])
    monkeypatch.setattr(type(system("patroni")), "remedied_spec", remedied)
    error = ReviewItem(file="db1.yml", line=5, severity="error", summary="pg_hba rejects the login")
    result = await assess(ScriptedLabs(script), review=(error,))
    assert result.recommendation.settings == ({} if corrections_help else erase.settings)


async def test_files_that_cannot_start_get_labs_only_once_they_are_corrected(assess, monkeypatch):
    corrected = load_cluster("patroni", ["profile=fast", "sync=off", "ports={}", "patroni.retry_timeout=4"])
    monkeypatch.setattr(type(system("patroni")), "remedied_spec", lambda *_: corrected)
    monkeypatch.setattr(type(system("patroni")), "review_files", lambda *_: ())
    error = ReviewItem(file="db1.yml", line=5, severity="error", summary="etcd has another port")
    labs = ScriptedLabs(lambda *_: Happening())
    result = await assess(labs, review=(error,), start=StartForecast(error="Patroni cannot reach etcd"))
    assert (result.verdict, result.tested, result.recommendation.verified, len(labs.runs)) == (
        "fail",
        (),
        True,
        3,
    )
    assert "The cluster does not start. Patroni cannot reach etcd" in result.warnings


@pytest.mark.parametrize(("rules", "is_proved"), [(["listen"], True), (["listen", "fsync"], False)])
async def test_corrections_that_cure_a_finding_prove_only_a_single_error(
    assess, monkeypatch, rules, is_proved
):
    corrected = load_cluster("patroni", ["profile=fast", "sync=off", "ports={}", "patroni.retry_timeout=4"])
    monkeypatch.setattr(type(system("patroni")), "remedied_spec", lambda *_: corrected)
    errors = tuple(
        ReviewItem(file="db1.yml", line=line, severity="error", summary="wrong", rule=rule, has_patch=True)
        for line, rule in enumerate(rules, start=1)
    )
    labs = ScriptedLabs(lambda _drill, spec: Happening(rejoins="retry_timeout" in spec.patroni))
    (finding,) = (await assess(labs, review=errors)).findings
    assert [suspect.is_proved for suspect in finding.suspects] == [is_proved] * len(rules)


async def test_the_reviews_errors_are_the_suspects_of_a_finding_that_nothing_explains(assess):
    error = ReviewItem(file="db1.yml", line=5, severity="error", summary="no node may be promoted")
    labs = ScriptedLabs(lambda drill, _spec: Happening(rejoins=drill.name != "partition"))
    (finding,) = (await assess(labs, review=(error,))).findings
    assert [(suspect.place, suspect.is_proved) for suspect in finding.suspects] == [("db1.yml:5", False)]


async def test_the_released_assessor_plans_and_runs(assess, tmp_path):
    request = AssessmentRequest(spec=load_cluster("patroni", ["profile=fast"]), seed=1, replay="")
    assessor = Assessor(request, print)
    result = await assessor.run(tmp_path, ScriptedLabs(lambda *_: Happening()), None)
    assert (len(assessor.plan().failures), result.verdict, result.store) == (3, "pass", str(tmp_path))


async def test_findings_share_a_remedy_that_suits_them_all(assess, monkeypatch):
    timeline, sync, strict = (
        Remedy(settings, "")
        for settings in ({"patroni.check_timeline": True}, {"sync": "on"}, {"sync": "strict"})
    )

    def remedies(_self, _spec, symptom):
        if symptom.kind is not FindingKind.LOST_WRITES:
            return [Remedy({"patroni.retry_timeout": 4}, "")]
        return [timeline, sync, strict] if symptom.drill.name == "partition" else [sync]

    def script(drill, spec):
        if spec.patroni:
            return Happening()
        if drill.name == "blip":
            return Happening(outage_s=98.0)
        return Happening(
            lost=5,
            loss_cause="rewound" if drill.name == "partition" else "async",
        )

    monkeypatch.setattr(type(system("patroni")), "remedies", remedies)
    result = await assess(ScriptedLabs(script), rto_s=30)
    credited = [finding.remedy.settings for finding in result.findings]
    assert result.recommendation.settings == {**sync.settings, "patroni.retry_timeout": 4}
    assert credited[:2] == [sync.settings, sync.settings]


async def test_a_failure_is_marked_although_its_figures_meet_the_objectives(assess):
    text = summary(await assess(ScriptedLabs(lambda drill, _: Happening(failover=True)), rto_s=30))
    assert "blip (the primary was demoted) [FAIL] none" in text
    assert text.count("[FAIL] none") == 1
