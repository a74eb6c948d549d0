"""What a step of the tour that ends early means for ``--accept`` and for a fix."""

from dataclasses import replace

import pytest
from duty_cells import duty_cell
from scripted_labs import Happening, ScriptedLabs

from outlast._internal.assess.report.exceptions import acceptance_notes
from outlast._internal.assess.report.lead import headline
from outlast._internal.assess.report.summary import answer
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.coverage import NO_BACKUP, WHOLE_CLUSTER
from outlast._internal.results.history.duties import RESTORES

NO_ROUTE = duty_cell("a", "haproxy serves", "failed", "no route")
REJOINED = duty_cell("a", "rejoins", "proved")


@pytest.fixture(autouse=True)
def first_failure_is_a_step(assess, monkeypatch):
    patroni = type(system("patroni"))
    listed = patroni.failures
    duties = tuple(duty_cell("a", duty, step="tour-a") for duty in ("loss is survived", "rejoins"))

    def failures(self, spec):
        found = listed(self, spec)
        steps = [
            replace(first, drill=replace(first.drill, name="tour-a"), duties=duties) for first in found[:1]
        ]
        return [*steps, *found[1:2]]

    monkeypatch.setattr(patroni, "failures", failures)
    monkeypatch.setattr(patroni, "feature_duties", lambda *_: ())


def labs(step):
    return ScriptedLabs(lambda drill, spec: step(spec) if drill.name == "tour-a" else Happening())


@pytest.mark.parametrize(
    ("duties", "accepted", "verdict", "advice"),
    [
        ([NO_ROUTE, REJOINED], (), "fail", "tour-a:downtime"),
        ([NO_ROUTE, REJOINED], ("tour-a:downtime",), "pass", ""),
        ([NO_ROUTE], (), "fail", "tour-a"),
        ([NO_ROUTE], ("tour-a:downtime",), "unknown", "without :downtime."),
        ([NO_ROUTE], ("tour",), "pass", ""),
    ],
)
async def test_the_offered_acceptance_leads_to_a_pass(assess, duties, accepted, verdict, advice):
    result = await assess(
        labs(lambda _: Happening(duties=duties)), selection=FailureSelection(accepted=accepted)
    )
    assert result.verdict == verdict
    assert " ".join(acceptance_notes(result)).rpartition("--accept ")[2] == advice


@pytest.mark.parametrize(("accepted", "verdict"), [("tour", "pass"), ("tour:downtime", "unknown")])
async def test_only_full_acceptance_excuses_a_slot_that_no_step_reached(
    assess, monkeypatch, accepted, verdict
):
    slot = duty_cell("cluster", "slot a carries on")
    monkeypatch.setattr(type(system("patroni")), "feature_duties", lambda *_: [slot])
    step = labs(lambda _: Happening(duties=[NO_ROUTE, REJOINED]))
    assert (await assess(step, selection=FailureSelection(accepted=(accepted,)))).verdict == verdict


async def test_only_tour_counts_its_steps(assess):
    result = await assess(
        labs(lambda _: Happening(duties=[NO_ROUTE])), selection=FailureSelection(only=("tour",))
    )
    assert answer(result).startswith("This covers only 1 of the 2 tests.")


@pytest.mark.parametrize(
    ("before", "after", "recommended", "own"),
    [([REJOINED], [REJOINED], True, True), ([REJOINED], [], False, False), ([], [], False, True)],
)
async def test_a_fix_is_not_verified_by_a_step_that_ended_early(assess, before, after, recommended, own):
    def step(spec):
        is_fixed = spec.sync != "off"
        return Happening(lost=0 if is_fixed else 5, duties=[NO_ROUTE, *(after if is_fixed else before)])

    result = await assess(labs(step), selection=FailureSelection(accepted=("tour-a:downtime",)))
    remedies = (result.recommendation, result.findings[0].remedy)
    assert [bool(remedy and remedy.verified) for remedy in remedies] == [recommended, own]


async def test_a_duty_that_the_lab_cannot_decide_keeps_its_reason_and_runs_once(assess):
    runs = []
    undecided = replace(REJOINED, state="untested", reason="the lab is too old", is_inconclusive=True)

    def step(spec):
        runs.append(spec)
        return Happening(duties=[duty_cell("a", "loss is survived", "proved"), undecided])

    result = await assess(labs(step))
    assert (result.verdict, len(runs)) == ("unknown", 1)
    assert [cell.reason for cell in result.coverage if cell.duty == "rejoins"] == ["the lab is too old"]


async def test_a_restore_that_never_began_has_no_figures_and_blames_the_backup(assess):
    no_backup = duty_cell(WHOLE_CLUSTER, RESTORES, "failed", f"{NO_BACKUP}: your job failed. It exited")
    result = await assess(labs(lambda _: Happening(duties=[no_backup], has_fault=False)))
    (step,) = (test for test in result.tested if test.name == "tour-a")
    assert (result.verdict, step.acked_lost, step.outage_s) == ("fail", None, None)
    assert headline(result) == "There is no backup to restore: your job failed."
