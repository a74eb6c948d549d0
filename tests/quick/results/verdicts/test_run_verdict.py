"""Everything that went wrong in a run reaches its verdict, also when the stored run is checked again."""

from dataclasses import replace
from itertools import combinations
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from histories import Story, fault, refused, s, seen, steady

from outlast._internal.base.config import load_cluster, to_document
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.run import conclude
from outlast._internal.drill.run.prepare import PreparedDrill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.drill.run.stated_limits import judgeable, unjudged_limits
from outlast._internal.results.checkers.base import Finding, Verdict, run_checker, worst
from outlast._internal.results.checkers.durability.lost_writes import LostWrites
from outlast._internal.results.checkers.lab_differences import difference_findings, unless_lacking
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.programs import ProgramRecord
from outlast._internal.results.history.store import RunDocument
from outlast._internal.results.report.findings import finding_document

HEALTHY = Story(steady(0, 10)).history()
LOSSY = Story(steady(0, 10), values=list(range(1, 100))).history()
LATE_FAULT = replace(HEALTHY, lateness=Lateness(((s(0), 0, 0), (s(10), 0, 0)), fault_late_s=3))
DOCUMENT = RunDocument("d", "streaming", "fast", 1, "", "20260101T000000Z", "pass", notes={"model_s": 5})
DIFFERENT = {"differences": [{"file": "patroni.yml", "yours": "pre_promote", "lab": "is not run"}]}


def drill(workload=None, **checks):
    return stored_drill({"workload": workload or {"append": {}}, "duration": 10, "checks": checks}, "d")


def not_passed(document):
    return {one["name"]: one["verdict"] for one in document.findings if one["verdict"] != "pass"}


@pytest.fixture(autouse=True)
def _store_nothing(monkeypatch):
    monkeypatch.setattr(conclude, "save_run", lambda *_: None)


@pytest.fixture
def finish(tmp_path, monkeypatch):
    """Conclude a run whose writes all succeeded. Only the calls that reach a cluster are replaced."""
    spec = load_cluster("streaming")
    for name, value in {"read_restored": None, "_stored_logs": {}, "versions": {}}.items():
        monkeypatch.setattr(conclude, name, AsyncMock(return_value=value))
    model = SimpleNamespace(outage_s=5, reason="", relink_s=0, fails_over=True)
    unused = ("logged_lines", "operator_actions", "differences", "postgres_version", "require_sound_route")
    for name, value in {**dict.fromkeys(unused, ()), "read_ops": HEALTHY.ops, "outage_model": model}.items():
        monkeypatch.setattr(conclude, name, lambda *_, value=value: value)

    async def run(*, trouble="", final=HEALTHY.final, nodes=(), accept=False):
        reader = SimpleNamespace(read=AsyncMock(side_effect=[final]))
        monkeypatch.setattr(conclude, "final_reader", lambda *_, **__: reader)
        observations = tuple(seen(1, node, "standby", 1) for node in nodes)
        return await conclude.conclude(
            SimpleNamespace(spec=spec),
            PreparedDrill(drill(), (), spec, (LostWrites(),), "libpq"),
            RunRequest(1, accept_differences=accept),
            conclude.RunStart.now(tmp_path),
            conclude.RunRecord((), observations, s(0), s(10), True, None, trouble),
        )

    return run


@pytest.mark.parametrize(
    ("ending", "verdict", "findings"),
    [
        ({}, "pass", {}),
        ({"trouble": "n2 is down"}, "fail", {"recovery": "fail"}),
        ({"final": ClusterError("no primary")}, "fail", {"recovery": "fail", "lost_writes": "unknown"}),
    ],
)
async def test_a_cluster_that_does_not_recover_fails_the_run(finish, ending, verdict, findings):
    result = await finish(**ending)
    assert (result.verdict, not_passed(result.document)) == (verdict, findings)


@pytest.mark.parametrize("accept", [False, True])
async def test_differences_are_accepted_only_on_request(finish, accept):
    assert (await finish(accept=accept)).document.cluster.get("accept_differences", False) is accept


async def test_only_a_node_that_left_the_cluster_counts_as_removed(finish):
    result = await finish(nodes=("gone", load_cluster("streaming").nodes[1].name))
    assert result.history.final.removed == ("gone",)


async def test_a_run_through_a_broken_tunnel_gets_no_verdict(finish, monkeypatch):
    def broken(*_):
        raise ClusterError("the tunnel closed")

    monkeypatch.setattr(conclude, "require_sound_route", broken)
    with pytest.raises(ClusterError, match="tunnel"):
        await finish()


async def test_recovery_reports_what_is_missing_and_starts_no_excused_member(monkeypatch):
    hosts = {name: SimpleNamespace(name=name, is_on=name != "off") for name in ("stopped", "off", "excused")}
    cluster = SimpleNamespace(spec=SimpleNamespace(members=hosts.values), lab=SimpleNamespace(hosts=hosts))
    monkeypatch.setattr(conclude, "start_stopped", start := AsyncMock())
    monkeypatch.setattr(conclude, "wait_until_healthy", AsyncMock(side_effect=ClusterError("no primary")))
    faults = [replace(fault(1, target="excused"), permanent=True)]
    assert await conclude.recover(cluster, 1, faults) == (None, "no primary")
    start.assert_awaited_once_with(cluster, "stopped")


@pytest.mark.parametrize(
    ("history", "changes", "name", "verdict"),
    [
        (LOSSY, {}, "lost_writes", "fail"),
        (LATE_FAULT, {}, "as_planned", "invalid"),
        (HEALTHY, {"drill": {"checks": {"outage_s": 5}}}, "limits", "unknown"),
        (HEALTHY, {"cluster": DIFFERENT}, "differences", "unknown"),
    ],
)
async def test_one_finding_decides_the_verdict(history, changes, name, verdict, tmp_path):
    start = conclude.RunStart.now(tmp_path)
    result = await conclude.judge_and_store(history, replace(DOCUMENT, **changes), [LostWrites()], start)
    assert (result.verdict, not_passed(result.document)) == (verdict, {name: verdict})


def test_checking_again_keeps_a_failure_that_only_the_live_cluster_showed():
    assert conclude.judge_again(HEALTHY, DOCUMENT, drill()).verdict == "pass"
    stored = replace(DOCUMENT, findings=(finding_document(Finding("recovery", Verdict.FAIL, "n2 is down")),))
    again = conclude.judge_again(HEALTHY, stored, drill())
    assert (again.verdict, not_passed(again)) == ("fail", {"recovery": "fail"})


def test_checking_again_replaces_a_stored_pass():
    stored = replace(DOCUMENT, findings=(finding_document(Finding("lost_writes", Verdict.PASS, "")),))
    again = conclude.judge_again(LOSSY, stored, drill())
    assert again.verdict == "fail"
    assert [one["verdict"] for one in again.findings if one["name"] == "lost_writes"] == ["fail"]


@pytest.mark.parametrize(("down_s", "checks"), [(3, {"outage_s": 2}), (6, {})])
def test_checking_again_applies_the_stated_or_the_default_limit(down_s, checks):
    rows = [*steady(0, 1), *refused(1, 1 + down_s), *steady(1 + down_s, 10, start=100)]
    again = conclude.judge_again(Story(rows).history(), DOCUMENT, drill(**checks))
    assert not_passed(again) == {"outage": "fail"}


def test_checking_again_after_the_deadline_does_not_pass():
    assert conclude.judge_again(HEALTHY, DOCUMENT, drill(), deadline=0).verdict == "unknown"


def test_checking_again_notices_a_limit_without_a_checker(monkeypatch):
    monkeypatch.setattr(conclude, "make_checkers", lambda _terms: (LostWrites(),))
    assert not_passed(conclude.judge_again(HEALTHY, DOCUMENT, drill(outage_s=2))) == {"limits": "unknown"}


def test_checking_again_uses_the_stored_priorities_and_strict_defaults(monkeypatch):
    asked = []
    monkeypatch.setattr(conclude, "make_checkers", lambda terms: asked.append(terms) or ())
    node = {**to_document(load_cluster("streaming"))["nodes"][0], "priority": 7}
    conclude.judge_again(HEALTHY, replace(DOCUMENT, cluster={"nodes": [node]}), drill(by_priority=True))
    assert (asked[0].priorities, asked[0].relink_s, asked[0].fails_over) == ({node["name"]: 7}, 0, True)


@pytest.mark.parametrize(
    ("programs", "stored", "checks", "verdict"),
    [
        ((ProgramRecord("command"),), "outage", {}, "fail"),
        ((), "lost_writes", {}, "fail"),
        ((), "outage", {"acked_lost": 0}, "fail"),
        ((), "outage", {}, "pass"),
    ],
)
def test_an_old_run_of_a_program_is_spared_only_the_new_default_checks(
    monkeypatch, programs, stored, checks, verdict
):
    monkeypatch.setattr(conclude, "make_checkers", lambda _terms: (LostWrites(),))
    document = replace(DOCUMENT, findings=(finding_document(Finding(stored, Verdict.PASS, "")),))
    again = conclude.judge_again(
        replace(LOSSY, programs=programs), document, drill({"command": {}}, **checks)
    )
    assert again.verdict == verdict


def test_a_generated_drill_keeps_the_limits_that_its_workload_can_judge():
    assert judgeable({"acked_lost": 0}, "append") == {"acked_lost": 0}


def test_a_limit_is_not_judged_by_another_limits_check():
    assert [one.verdict for one in unjudged_limits({"acked_lost": 0}, ["outage"])] == ["unknown"]


def test_a_failure_outranks_every_other_verdict():
    for worse, better in combinations(map(Verdict, ("fail", "invalid", "unknown", "pass")), 2):
        assert worst([better, worse]) is worse
    assert worst([]) is Verdict.UNKNOWN


@pytest.mark.parametrize("error", [MemoryError, KeyError])
def test_a_checker_that_crashes_does_not_pass(error):
    def check(*_):
        raise error

    assert run_checker(SimpleNamespace(name="c", check=check), HEALTHY, 1).verdict == "unknown"


@pytest.mark.parametrize(("accepted", "verdict"), [(False, "unknown"), (True, "pass")])
def test_a_decisive_difference_passes_only_if_it_is_accepted(accepted, verdict):
    (finding,) = difference_findings({**DIFFERENT, "accept_differences": accepted})
    assert finding.verdict == verdict


@pytest.mark.parametrize(
    ("name", "cluster", "gap", "verdict"),
    [
        ("outage", {}, None, "fail"),
        ("outage", {"sync": "off"}, "a script", "unknown"),
        ("outage", {"accept_differences": True}, "a script", "fail"),
        ("lost_writes", {"sync": "on"}, "a script", "unknown"),
        ("lost_writes", {"sync": "off"}, "a script", "fail"),
    ],
)
def test_a_failure_is_unknown_only_if_the_lab_may_have_caused_it(name, cluster, gap, verdict):
    assert unless_lacking(Finding(name, Verdict.FAIL, ""), cluster, gap).verdict == verdict
    assert unless_lacking(Finding(name, Verdict.PASS, ""), cluster, gap).verdict == "pass"
