"""Runs an assessment's simulation, which proposes "suspects": drills that may also break the real cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from outlast._internal.assess.cases import Suspicion
from outlast._internal.assess.experiment import steps
from outlast._internal.assess.timeline import EVENTS_MAX
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import OutlastError
from outlast._internal.experiments.campaigns.executor import Executor
from outlast._internal.experiments.simulated.findings import HEADINGS
from outlast._internal.experiments.simulated.search import SearchLimits, SimulatedSearch
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import FindingKind, SimulationEffort, UntestedItem

WHAT: Final = "A search for further faults, in a simulation of the cluster"
SECONDS_MIN: Final = 4.0
"""The shortest useful search, in seconds. A shorter search would spend all its time starting processes."""
OVERRUN: Final = 1.25
"""A search is cancelled once it has run for its time budget multiplied by this factor."""
PER_KIND_MAX: Final = 1
"""The maximum number of proposed drills for each kind of finding.

It is low because confirming a proposal on a real lab takes about a minute, and the assessment's standard drills
have already decided the verdict by then.
"""


@dataclass(slots=True)
class Proposals:
    """The results of a simulation for an assessment: drills to try on a real lab, warnings and untested cases."""

    suspects: list[tuple[FailureMode, Suspicion]] = field(default_factory=list)
    effort: SimulationEffort | None = None
    warnings: list[str] = field(default_factory=list)
    not_tested: list[UntestedItem] = field(default_factory=list)
    with_fix: bool = False


def obstacle(spec: ClusterSpec, seconds: float) -> str | None:
    """Return the reason why a cluster cannot be simulated within ``seconds``, or None if it can."""
    too_short = "the time budget is too short for a simulation" if seconds < SECONDS_MIN else None
    return system(spec.system).simulation_obstacle(spec) or too_short


async def propose(
    spec: ClusterSpec,
    standard: Sequence[FailureMode],
    executor: Executor,
    seconds: float,
    seed: int,
) -> Proposals:
    """Search for failing drills in a simulation for ``seconds``, and propose those that are not in ``standard``.

    If the simulation itself fails, that is reported as a warning or an untested item, and the assessment continues.
    """
    proposals = Proposals()
    try:
        search = SimulatedSearch(spec, executor, seed)
    except OutlastError as error:
        return Proposals(not_tested=[UntestedItem(WHAT, error.message)])
    try:
        async with asyncio.timeout(seconds * OVERRUN):
            await search.run(SearchLimits(seconds=seconds))
    except TimeoutError:
        pass  # the results so far are still valid
    except OutlastError as error:
        proposals.not_tested.append(UntestedItem(WHAT, f"the simulation failed: {error.message}"))
    found = search.result()
    if found.scenarios:
        proposals.effort = SimulationEffort(found.scenarios, round(found.seconds, 1))
    elif not proposals.not_tested:
        proposals.not_tested.append(UntestedItem(WHAT, f"no scenario finished within {seconds:.0f} s"))
    proposals.warnings += found.warnings
    if found.errors:
        first = found.errors[0]
        proposals.warnings.append(
            f"The simulation itself failed in some scenarios, first with seed {first.seed}: {first.message}"
        )
    proposals.not_tested += (
        UntestedItem(what, "not modelled by the simulation") for what in found.not_modelled
    )
    covered = [steps(failure.drill) for failure in standard]
    kept: dict[FindingKind, int] = {}
    for suspect in found.suspects:
        if steps(suspect.drill) in covered or kept.get(suspect.kind, 0) >= PER_KIND_MAX:
            continue
        kept[suspect.kind] = kept.get(suspect.kind, 0) + 1
        # Remove the title's heading, such as "Data loss", because no real run has confirmed that finding yet.
        title = suspect.drill.title.removeprefix(f"{HEADINGS[suspect.kind]}: ")
        drill = replace(suspect.drill, title=title, description="Proposed by a simulation.")
        suspicion = Suspicion(suspect.kind, suspect.run.events[:EVENTS_MAX])
        proposals.suspects.append((FailureMode(drill=drill, origin="simulation"), suspicion))
    return proposals
