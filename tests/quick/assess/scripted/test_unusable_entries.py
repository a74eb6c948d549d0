"""A port, database or login that never worked prevents a pass, and fails if the review predicted that."""

from dataclasses import replace

import pytest
from duty_cells import duty_cell
from scripted_labs import Happening, ScriptedLabs

from outlast._internal.assess.report.duties import duty_counts, state_text
from outlast._internal.assess.report.exceptions import acceptance_notes
from outlast._internal.assess.report.json_document import document
from outlast._internal.assess.report.summary import answer
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.review import ReviewItem

PRIMARY, STANDBY, *_ = (node.name for node in load_cluster("patroni", []).nodes)
LOGIN = duty_cell("cluster", "login billing works", name="login-billing")
DATABASE = duty_cell("cluster", "database orders works", name="database-orders")
REJOINS = duty_cell("a", "rejoins")
WARNING = ReviewItem(
    file="pgbouncer.ini",
    line=2,
    severity="warning",
    summary="Wrong port",
    rule="pgbouncer-port",
    settled_by="tour",
    duty="serves",
    entries=("database-orders",),
)


def works(duty):
    return replace(duty, state="proved", name="")


def never_works(duty):
    return replace(duty, never_worked=True, reason=f"{duty.name} was refused")


def step(*duties, lost=0):
    return Happening(lost=lost, duties=[works(REJOINS), *duties])


def labs(*duties):
    return ScriptedLabs(lambda *_: step(*duties))


def accepting(*names, only=()):
    return FailureSelection(accepted=names, only=only)


@pytest.fixture(autouse=True)
def two_steps(assess, monkeypatch):
    patroni = type(system("patroni"))
    listed = patroni.failures

    def failures(self, spec):
        return [
            replace(failure, drill=replace(failure.drill, name=name), duties=(REJOINS,))
            for failure, name in zip(listed(self, spec), ("tour-a", "tour-b"), strict=False)
        ]

    monkeypatch.setattr(patroni, "failures", failures)
    monkeypatch.setattr(patroni, "feature_duties", lambda *_: (LOGIN, DATABASE))


@pytest.mark.parametrize("accepted", [(), ("tour",), ("tour:downtime",), ("database-orders",)])
async def test_a_login_that_never_worked_prevents_a_pass_without_a_repeat(assess, accepted):
    place = labs(never_works(LOGIN), works(DATABASE))
    lines = []
    result = await assess(place, selection=accepting(*accepted), review=(WARNING,), progress=lines.append)
    assert (result.verdict, result.reasons) == ("unknown", ("login-billing never worked",))
    assert result.failure_verdicts == {"tour-a": "unknown", "tour-b": "unknown"}
    assert len(place.runs) == 2
    assert sum("login-billing never worked" in line for line in lines) == 2
    assert list(acceptance_notes(result))[-1].endswith(" --accept login-billing")
    assert (
        duty_counts(result.coverage) == "The tests also check what each host must do: 2 passed, 1 unusable."
    )
    assert [state_text(cell) for cell in result.coverage] == ["yes", "unusable", "yes"]
    cells = {cell["name"]: cell["never_worked"] for cell in document(result)["coverage"]}
    assert cells == {"": False, "login-billing": True, "database-orders": False}


async def test_accepting_each_name_leads_to_a_pass(assess):
    place = labs(never_works(LOGIN), never_works(DATABASE))
    result = await assess(place, selection=accepting("database-orders", "login-billing"), review=(WARNING,))
    assert {result.verdict, *result.failure_verdicts.values()} == {"pass"}
    assert not list(acceptance_notes(result))
    assert (
        duty_counts(result.coverage) == "The tests also check what each host must do: 1 passed, 2 accepted."
    )
    assert [state_text(cell) for cell in result.coverage] == ["yes", "accepted", "accepted"]


@pytest.mark.parametrize(("accepted", "verdict"), [((), "unknown"), (("login-billing",), "pass")])
async def test_the_rule_holds_for_one_selected_step(assess, accepted, verdict):
    selection = accepting(*accepted, only=("tour-a",))
    result = await assess(labs(never_works(LOGIN), works(DATABASE)), selection=selection)
    assert result.selected_verdict == verdict


async def test_a_predicted_entry_fails_with_only_that_prediction_as_its_cause(assess):
    unrelated = replace(WARNING, line=3, summary="Other", entries=("database-stock",))
    result = await assess(labs(never_works(LOGIN), never_works(DATABASE)), review=(WARNING, unrelated))
    assert result.verdict == "fail"
    assert result.findings[0].cause == "A possible cause is pgbouncer.ini:2: Wrong port [pgbouncer-port]."
    assert result.findings[0].summary == "database-orders was refused"
    assert [cell.state for cell in result.coverage] == ["proved", "untested", "failed"]
    assert "never let clients use database-orders;" in answer(result)
    assert next(acceptance_notes(result)).endswith(" --accept database-orders,login-billing")


@pytest.mark.parametrize(
    ("hosts", "verdict"), [(("lb",), "fail"), ((PRIMARY, STANDBY), "fail"), (("lb", STANDBY), "unknown")]
)
async def test_a_warning_about_a_standby_predicts_no_failure_at_the_start(assess, hosts, verdict):
    result = await assess(labs(works(LOGIN), never_works(DATABASE)), review=(replace(WARNING, hosts=hosts),))
    assert result.verdict == verdict


async def test_accepting_the_tour_does_not_pass_a_predicted_entry(assess):
    place = labs(works(LOGIN), never_works(DATABASE))
    assert (await assess(place, review=(WARNING,), selection=accepting("tour"))).verdict == "unknown"


async def test_an_accepted_login_still_fails_if_a_failover_breaks_it(assess):
    place = labs(replace(LOGIN, state="failed", reason="refused under b"), works(DATABASE))
    result = await assess(place, selection=accepting("login-billing", "database-orders"))
    assert result.verdict == "fail"
    assert list(acceptance_notes(result))[:2] == [
        "--accept login-billing does not cover the failure that the takeover tests found there.",
        "You accept database-orders, which worked in this assessment.",
    ]


async def test_acceptance_does_not_cover_a_login_that_worked_in_another_step(assess):
    logins = {"tour-a": works(LOGIN), "tour-b": never_works(LOGIN)}
    place = ScriptedLabs(lambda drill, _: step(logins[drill.name], works(DATABASE)))
    result = await assess(place, selection=accepting("login-billing"))
    assert result.reasons == ("these checks of hosts were not made: cluster: login billing works",)


async def test_acceptance_does_not_cover_a_login_that_no_step_probed(assess):
    assert (await assess(labs(works(DATABASE)), selection=accepting("login-billing"))).verdict == "unknown"


async def test_an_entry_that_the_lab_cannot_try_allows_a_pass(assess):
    place = labs(works(LOGIN), replace(DATABASE, is_testable=False))
    assert (await assess(place, review=(WARNING,))).verdict == "pass"


@pytest.mark.parametrize(
    ("before", "accepted", "verified"),
    [
        (never_works, (), [False, True]),
        (never_works, ("login-billing",), [True, True]),
        (works, (), [False, False]),
    ],
)
async def test_a_fix_is_not_verified_while_a_login_never_works(assess, before, accepted, verified):
    def script(_drill, spec):
        if spec.sync == "off":
            return step(before(LOGIN), works(DATABASE), lost=5)
        return step(never_works(LOGIN), works(DATABASE))

    result = await assess(ScriptedLabs(script), selection=accepting(*accepted))
    remedies = (result.recommendation, result.findings[0].remedy)
    assert [bool(remedy and remedy.verified) for remedy in remedies] == verified


async def test_a_fix_is_not_verified_while_a_check_rests_on_a_guess(assess):
    def script(drill, spec):
        duties = [replace(works(duty), step=drill.name) for duty in (REJOINS, LOGIN, DATABASE)]
        return Happening(lost=5 if spec.sync == "off" else 0, duties=duties)

    guess = "{file: fstab, yours: no shared mount is listed, lab: the lab shares it, duty: rejoins, decisive: false}"
    spec = load_cluster("patroni", ["profile=fast", "sync=off", f"differences=[{guess}]"])
    fix = (await assess(ScriptedLabs(script), spec=spec)).recommendation
    assert not fix.verified
    assert fix.result.startswith(
        'With this change, the check "rejoins" stayed untested: no shared mount is listed, and the lab shares it'
    )


@pytest.mark.parametrize("name", ["login-biling", "logn-billing", "login-billing:downtime"])
async def test_a_mistyped_name_is_refused_before_any_run(assess, name):
    place = labs()
    with pytest.raises(ConfigError) as raised:
        await assess(place, selection=accepting(name))
    assert "login-billing" in raised.value.hint
    assert not place.runs
