"""Reads the files that ``--from`` names, and plans the rehearsal of the change from them."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.assess.change.planned import PlannedChange
from outlast._internal.assess.plan import spec_to_run
from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.planning.listener import AssessmentListener
from outlast._internal.assess.sources.assessed import read_assessed
from outlast._internal.assess.sources.earlier_files import earlier_sources
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.interrupts import interruptible
from outlast._internal.base.wording import sentence
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.rollout.lab import fetch_for_change, lab_for_change
from outlast._internal.places.as_written.rollout.plan import plan_rollout
from outlast._internal.places.as_written.scenarios.rollout import RolloutDrills
from outlast._internal.places.as_written.section import SYSTEM, facts_of
from outlast._internal.results.history.rollout import Rollout
from outlast._internal.translate.evidence import ImportOptions

_NEVER_DIFFER: Final = "The hosts never run with different settings, so no power-off is tested between steps."


async def plan_change(
    arguments: AssessArguments, after: ClusterSpec, listener: AssessmentListener
) -> PlannedChange:
    """Return the change that leads to the assessed cluster. Raises OutlastError."""
    _require_own_files(after, "the assessed files")
    with interruptible():
        sources = earlier_sources(arguments, listener.progress)
    options = ImportOptions(None, None, facts_of(after).get("cluster"), arguments.overrides())
    before = spec_to_run((await read_assessed(sources, options, ignore=arguments.ignore)).spec)
    _require_own_files(before, "the earlier files")
    facts = facts_of(after)
    with interruptible():
        rollout = plan_rollout(
            facts_of(before)["files"], facts["files"], facts.get("cluster"), facts.get("ignore", ())
        )
    rollout = replace(rollout, source=str(arguments.from_))
    if rollout.steps:
        try:
            await fetch_for_change(before, stack_of(after), listener.progress)
            before = lab_for_change(before, stack_of(after))
        except UnavailableError as error:
            reason = "; ".join(filter(None, [error.message, error.hint]))
            rollout = replace(rollout, not_rehearsed=sentence(reason))
    return _with_drills(rollout, before, after)


def _require_own_files(spec: ClusterSpec, name: str) -> None:
    if spec.system != SYSTEM:
        raise ConfigError(
            f"{name} cannot run as written, and a translation cannot rehearse a change",
            key="--from",
            hint="pass one directory for each host, as outlast collect writes them",
        )


def _with_drills(rollout: Rollout, before: ClusterSpec, after: ClusterSpec) -> PlannedChange:
    drills = RolloutDrills(before)
    failures = [drills.forward(rollout.steps)]
    if rollout.steps and not rollout.not_rehearsed:
        if power_off := drills.power_off(rollout.steps):
            longer_s = max(0.0, facts_of(after)["outage_s"] - facts_of(before)["outage_s"])
            failures.append(replace(power_off, extra_outage_s=power_off.extra_outage_s + longer_s))
        else:
            rollout = replace(rollout, notes=(*rollout.notes, _NEVER_DIFFER))
        if rollout.way_back:
            failures.append(drills.back(rollout.steps, rollout.way_back))
    return PlannedChange(rollout, before, tuple(failures), drills.control())
