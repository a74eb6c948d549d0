"""An assessment at a place: what its exclusions and its stops mean for the verdict. tests/real has the real one."""

from __future__ import annotations

import math
from dataclasses import dataclass, field, replace

import pytest
from scripted_labs import Happening, report_of

from outlast._internal.assess.place import (
    AssessedPlace,
    AwaitsOperatorError,
    ExcludedFailure,
    PlaceUnusableError,
)
from outlast._internal.assess.plan import plan_of
from outlast._internal.assess.report import document, html
from outlast._internal.assess.report.summary import early_end
from outlast._internal.assess.request import AssessmentRequest
from outlast._internal.assess.runner import PlanRunner
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.interfaces.assessment import ObservedSymptom
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import FindingKind

NAMES = ["network-blip", "primary-power-off", "primary-partition"]
SPEC = load_cluster("patroni", ["profile=fast", "sync=off"])


@dataclass
class ScriptedPlace(AssessedPlace):
    """A scripted place for an assessment.

    Attributes:
        excluded: For each excluded failure, whether it shortens the list.
        breaks_after: The number of runs that leave the cluster healthy.
    """

    happenings: dict[str, Happening] = field(default_factory=dict)
    excluded: dict[str, bool] = field(default_factory=dict)
    breaks_after: float = math.inf
    runs: list[tuple[str, dict]] = field(default_factory=list)
    error: type = PlaceUnusableError
    title: str = "on the bench"
    tries_fixes: bool = False
    store: object = None

    def overhead_s(self, _spec):
        return 1.0

    def failures(self, spec):
        listed = {failure.drill.name: failure for failure in system(spec.system).failures(spec)}
        return [
            ExcludedFailure(listed[name], "no", self.excluded[name])
            if name in self.excluded
            else listed[name]
            for name in NAMES
        ]

    def untested(self, _spec):
        return ()

    def replay(self, failure, _seed, **_):
        return f"again {failure}"

    async def run(self, run):
        await self.leave()
        self.runs.append((run.drill.name, dict(run.settings)))
        happening = Happening() if run.settings else self.happenings.get(run.drill.name, Happening())
        return report_of(run.drill, happening)

    async def leave(self):
        if len(self.runs) > self.breaks_after:
            raise self.error("db1 is down", hint="start it")


async def assessed(place, store, **selection):
    request = AssessmentRequest(
        spec=SPEC,
        seed=1,
        replay="",
        budget_s=math.inf,
        place=place,
        selection=FailureSelection(**selection),
    )
    place.store = store
    return await PlanRunner(plan_of(request), lambda _line: None).run()


@pytest.mark.parametrize(("shortens", "verdict"), [(False, "pass"), (True, "unknown")])
async def test_only_a_failure_that_needs_a_lab_may_be_missing_from_a_pass(shortens, verdict, tmp_path):
    place = ScriptedPlace(excluded={"primary-partition": shortens})
    assessment = await assessed(place, tmp_path)
    assert place.runs == [("network-blip", {}), ("primary-power-off", {})]
    assert (assessment.verdict, document(assessment)["place"]) == (verdict, "on the bench")
    assert [item.what for item in assessment.not_tested] == ["The primary is cut off from the network"]


async def test_an_excluded_failure_cannot_be_selected(tmp_path):
    with pytest.raises(ConfigError, match="primary-partition cannot be tested: no"):
        await assessed(
            ScriptedPlace(excluded={"primary-partition": True}), tmp_path, only=("primary-partition",)
        )


@pytest.mark.parametrize(("breaks_after", "ended"), [(0, "stopped"), (2, "complete")])
async def test_a_cluster_that_needs_a_repair_gets_no_further_failure_and_no_pass(
    breaks_after, ended, tmp_path
):
    place = ScriptedPlace(breaks_after=breaks_after)
    assessment = await assessed(place, tmp_path)
    assert len(place.runs) == breaks_after + 1
    assert (assessment.verdict, assessment.ended) == ("unknown", ended)
    assert early_end(assessment).endswith("db1 is down.\nstart it")


@pytest.mark.parametrize(("breaks_after", "verdict"), [(0, "unknown"), (2, "pass")])
async def test_a_former_primary_that_waits_for_an_operator_does_not_spoil_a_complete_list(
    breaks_after, verdict, tmp_path
):
    assessment = await assessed(ScriptedPlace(breaks_after=breaks_after, error=AwaitsOperatorError), tmp_path)
    assert (assessment.verdict, bool(assessment.stopped)) == (verdict, True)


async def test_a_finding_is_neither_repeated_nor_fixed_where_no_fix_can_be_tried(tmp_path):
    place = ScriptedPlace({"primary-partition": Happening(lost=3)})
    assessment = await assessed(place, tmp_path)
    assert place.runs == [(name, {}) for name in NAMES]
    assert (assessment.verdict, assessment.recommendation.verified) == ("fail", False)
    assert assessment.findings[0].replay == "again primary-partition"
    assert "on the bench" in html(assessment)


@pytest.mark.parametrize(
    ("causes", "keys"), [((), set()), (("disk-full",), set()), (("leader-key-ttl",), {"patroni.ttl"})]
)
def test_a_remedy_that_no_run_will_try_must_treat_the_identified_cause(causes, keys):
    spec = load_cluster("patroni")
    (drill,) = (
        failure.drill for failure in system("patroni").failures(spec) if failure.drill.name == NAMES[1]
    )
    symptom = ObservedSymptom(
        kind=FindingKind.SLOW_RECOVERY, drill=drill, outage_s=40, causes=causes, rto_s=28
    )
    assert system("patroni").remedies(spec, symptom)
    assert not system("patroni").remedies(spec, replace(symptom, outlasted_failover=True))
    offered = system("patroni").remedies(spec, replace(symptom, is_untestable=True))
    assert {key for remedy in offered for key in remedy.settings if key.endswith("ttl")} == keys
    assert bool(offered) == bool(keys)


@pytest.mark.parametrize("shortens", [False, True])
async def test_a_fix_is_tried_on_the_same_failures_and_verified_only_on_a_complete_list(shortens, tmp_path):
    place = ScriptedPlace(
        {"primary-partition": Happening(lost=3)}, {"network-blip": shortens}, tries_fixes=True
    )
    assessment = await assessed(place, tmp_path)
    assert sorted(name for name, settings in place.runs if settings) == sorted(NAMES[1:])
    assert assessment.recommendation.verified is not shortens
