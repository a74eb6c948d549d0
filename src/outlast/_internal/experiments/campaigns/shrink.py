"""Shrinks a failing drill to a minimal schedule of faults that still fails.

The algorithm is delta debugging. It tries each half of the schedule alone. It then tries each quarter alone, and
the schedule without each quarter, and so on, until no single fault can be removed. For n faults, it tries about 2
log n schedules if one fault causes the failure, and O(n²) at worst. Runs are not deterministic, so each schedule is
run several times and counts as failing if enough of the runs fail.

The idle time that removed faults leave behind is cut out, so a shorter schedule also runs faster. If the time of
the failure is known, the faults just before it are tried first. If they fail too, no long schedule has to be run.
Finally, the workload, the cluster and the remaining faults are reduced.

Source: Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing Input, IEEE TSE 28 (2002), ddmin.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice, pairwise
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.clock import seconds_between
from outlast._internal.base.config import ClusterSpec, DrillSpec, TimelineEntry, WorkloadSpec
from outlast._internal.base.config.cluster import without_node
from outlast._internal.base.config.drill import ClientsSpec
from outlast._internal.base.config.target_lists import split_targets
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.private_files import write_private
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.experiments.campaigns.executor import Executor, judged, together
from outlast._internal.experiments.campaigns.search import describe
from outlast._internal.results.history.attempts import InconclusiveAttempt
from outlast._internal.results.history.history import History

SUSPECTS: Final = 2
UNREPLICATED_S: Final = 1.0
"""The replication lag to allow for, in seconds: a fault this long after a write can still cause its loss."""
RATE_MIN: Final = 20.0
NARROWER: Final = {
    "all": "majority",
    "majority": "primary",
    "minority": "one-standby",
    "dcs-all": "dcs-majority",
    "dcs-majority": "dcs-leader",
}

Kept = tuple[int, ...]
"""The faults that a schedule keeps, as indexes into the original drill's timeline in time order."""


@dataclass(frozen=True, slots=True)
class Repeats:
    """A schedule counts as failing if at least ``needed`` out of ``of`` runs fail."""

    needed: int
    of: int


@dataclass(slots=True)
class Tally:
    """The results of the runs of one schedule.

    Attributes:
        store: The directory with the stored results of a run that failed, or "" if none failed.
    """

    failed: int = 0
    runs: int = 0
    store: str = ""


async def smallest(kept: Kept, fails: Callable[[Kept], Awaitable[bool]]) -> Kept:
    """Return a subset of a failing schedule that still fails, and from which no single fault can be removed.

    The result is empty if one fault remains and the drill also fails without it.

    Args:
        fails: Runs a schedule and returns whether it failed. For n faults, it is called about 2 log n times
            if one fault causes the failure, and O(n²) times at worst.
    """
    parts = 2
    while len(kept) > 1:
        size = -(-len(kept) // parts)
        chunks = [kept[start : start + size] for start in range(0, len(kept), size)]
        rests = [tuple(place for place in kept if place not in chunk) for chunk in chunks]
        for candidate in [*chunks, *(rests if len(chunks) > 2 else ())]:
            if await fails(candidate):
                parts = 2 if candidate in chunks else max(2, len(chunks) - 1)
                kept = candidate
                break
        else:
            if size == 1:
                return kept
            parts = min(len(kept), 2 * parts)
    return () if kept and await fails(()) else kept


def with_faults(drill: DrillSpec, kept: Kept) -> DrillSpec:
    """Return the drill with only the kept timeline entries, shortened by the time that the others took.

    Suppose that the entries between two kept entries A and B are removed. The new gap from A to B is then the
    original gap after A or the original gap before B, whichever is larger. If any entry repeats, the original times
    are kept.
    """
    whole = sorted(drill.timeline, key=lambda entry: entry.at_s)
    if len(kept) == len(whole) or any(entry.every_s for entry in whole):
        return replace(drill, timeline=tuple(whole[place] for place in kept))
    times = [0.0, *(entry.at_s for entry in whole)]
    gaps = [later - sooner for sooner, later in pairwise(times)]
    entries: list[TimelineEntry] = []
    at_s, last = gaps[0], kept[0] if kept else 0
    for place in kept:
        if entries:
            at_s += max(gaps[last + 1], gaps[place])
        entries.append(replace(whole[place], at_s=round(at_s, 3)))
        last = place
    duration_s = at_s + drill.duration_s - times[-1]
    return replace(drill, timeline=tuple(entries), duration_s=round(duration_s, 3))


def suspects(drill: DrillSpec, history: History, findings: Sequence[Mapping[str, Any]]) -> Kept:
    """Return the faults that most likely caused the findings, or () if their evidence names no operation.

    These are the last ``SUSPECTS`` faults that began by a cutoff time. The cutoff is ``UNREPLICATED_S`` after the
    start of the earliest operation in the evidence.
    """
    ops = [op for finding in findings for piece in finding["evidence"] for op in piece["ops"]]
    if not ops:
        return ()
    at_s = seconds_between(history.start_ns, int(history.ops.invoke_ns[ops].min()))
    begun = sum(entry.at_s <= at_s + UNREPLICATED_S for entry in drill.timeline)
    return tuple(range(begun)[-SUSPECTS:])


@dataclass(frozen=True, slots=True)
class Reproducer:
    """A drill and the cluster that it runs on."""

    drill: DrillSpec
    cluster: ClusterSpec

    def text(self) -> str:
        """Return the contents of a drill file for this drill and cluster."""
        return written_drill(self.drill, self.cluster)


def _with_load(case: Reproducer, change: Callable[[WorkloadSpec], WorkloadSpec]) -> Reproducer:
    loads = {name: change(load) for name, load in case.drill.workload.items()}
    return replace(case, drill=replace(case.drill, workload=loads))


def _lower_rate(case: Reproducer) -> Reproducer:
    def lower(load: WorkloadSpec) -> WorkloadSpec:
        rate = load.rate_per_s
        return load if rate is None else replace(load, rate_per_s=min(rate, max(RATE_MIN, rate // 10)))

    return _with_load(case, lower)


def _fewer_clients(case: Reproducer) -> Reproducer:
    def fewer(clients: ClientsSpec) -> ClientsSpec:
        follow = -(-clients.follow // 4)
        # replace() passes every field, so it would make `pinned` explicit.
        return replace(clients, follow=follow) if clients.states_pinned else ClientsSpec(follow=follow)

    return _with_load(
        case,
        lambda load: (
            load
            if not getattr(WORKLOADS.get(load.name), "takes_clients", True)
            else replace(load, clients=fewer(load.clients))
        ),
    )


def _fewer_nodes(case: Reproducer) -> Reproducer:
    nodes, named = (
        case.cluster.nodes,
        {name for entry in case.drill.timeline for name in split_targets(entry.on or "primary")},
    )
    spare = [node.name for node in nodes if node.role != "primary" and node.name not in named]
    if len(nodes) <= 2 or not spare:
        return case
    return replace(case, cluster=without_node(case.cluster, spare[-1], nodes[0].name))


Reduction = Callable[[Reproducer], Reproducer]
"""A function that returns a smaller reproducer, or an equal one if this reduction does not apply."""


def _of_entry(place: int, change: Callable[[TimelineEntry], TimelineEntry]) -> Reduction:
    def reduction(case: Reproducer) -> Reproducer:
        timeline = list(case.drill.timeline)
        timeline[place] = change(timeline[place])
        return replace(case, drill=replace(case.drill, timeline=tuple(timeline)))

    return reduction


def _narrower(entry: TimelineEntry) -> TimelineEntry:
    return replace(entry, on=NARROWER.get(entry.on or "", entry.on))


def _shorter(entry: TimelineEntry) -> TimelineEntry:
    return entry if isinstance(entry.heal, str) or entry.heal < 4 else replace(entry, heal=entry.heal // 2)


def _without(name: str, entry: TimelineEntry) -> TimelineEntry:
    return replace(entry, params={key: value for key, value in entry.params.items() if key != name})


def reductions(case: Reproducer) -> Iterator[tuple[str, Reduction]]:
    """Yield each way to reduce a reproducer, with a description. Those that make runs cheaper come first."""
    yield "a lower rate", _lower_rate
    yield "one node fewer", _fewer_nodes
    yield "fewer clients", _fewer_clients
    for place, entry in enumerate(case.drill.timeline):
        what = f"{entry.fault or entry.action} at {entry.at_s:g} s"
        yield f"a single {what}", _of_entry(place, lambda entry: replace(entry, every_s=None))
        yield f"fewer targets for {what}", _of_entry(place, _narrower)
        for name in entry.params:
            yield f"the default {name} for {what}", _of_entry(place, partial(_without, name))
        yield f"a shorter {what}", _of_entry(place, _shorter)


@dataclass(slots=True)
class Shrinker:
    """Runs reduced versions of a failed drill to find the smallest one that still fails.

    Attributes:
        whole: The original drill and its cluster.
        blamed: The checks that failed originally. A failure of any other check does not count as a
            reproduction.
        seeds: Provides a seed for each run.
        folder: The directory for the generated drill files.
        say: Receives a progress message for each step.
        tallies: The results of every reproducer that was tried, keyed by the text of its drill file.
    """

    whole: Reproducer
    blamed: frozenset[str]
    seeds: Iterator[int]
    repeats: Repeats
    executor: Executor
    folder: Path
    say: Callable[[str], None]
    tallies: dict[str, Tally] = field(default_factory=dict)
    inconclusive_attempts: list[InconclusiveAttempt] = field(default_factory=list)

    async def fewest_faults(self, first: Kept = ()) -> Reproducer | None:
        """Return the drill with a minimal failing schedule, or None if the full schedule fails too rarely.

        Args:
            first: A subset of the faults to try before the full schedule.
        """

        def part(kept: Kept) -> Reproducer:
            return replace(self.whole, drill=with_faults(self.whole.drill, kept))

        async def fails(kept: Kept) -> bool:
            return await self._fails(part(kept), describe(part(kept).drill.timeline) or "no fault")

        for start in filter(None, (first, all_faults(self.whole.drill))):
            if await fails(start):
                return part(await smallest(start, fails))
        return None

    async def reduce(self, case: Reproducer) -> Reproducer:
        """Apply each reduction repeatedly for as long as the drill still fails, and return the result."""
        for what, reduction in reductions(case):
            try:
                while (smaller := reduction(case)) != case and await self._fails(smaller, what):
                    case = smaller
            except (ValueError, UnavailableError) as error:
                self.say(f"cannot run the drill with {what}: {error}")
        return case

    async def repeat(
        self, case: Reproducer, runs: int, is_enough: Callable[[Tally], bool] = lambda _tally: False
    ) -> Tally:
        """Run a reproducer ``runs`` times, or until ``is_enough`` returns True. Raises UnavailableError."""
        tally, file = Tally(), self.folder / "case.yaml"
        write_private(file, case.text())
        while runs and not is_enough(tally):
            at_once = min(runs, self.executor.places)
            await together(self._once(file, tally, seed) for seed in islice(self.seeds, at_once))
            runs -= at_once
        return tally

    async def _fails(self, case: Reproducer, what: str) -> bool:
        """Return whether a reproducer fails often enough. It is run until that is decided, and the result is cached."""
        if (text := case.text()) not in self.tallies:
            self.say(f"trying {what}")
            tally = self.tallies[text] = await self.repeat(case, self.repeats.of, self._is_decided)
            self.say(f"{tally.failed} of {tally.runs} runs failed")
        return self.tallies[text].failed >= self.repeats.needed

    def _is_decided(self, tally: Tally) -> bool:
        passed = tally.runs - tally.failed
        return tally.failed >= self.repeats.needed or passed > self.repeats.of - self.repeats.needed

    async def _once(self, file: Path, tally: Tally, seed: int) -> None:
        """Run a drill, and add the result to ``tally`` unless overload or an error spoiled every attempt."""
        report = await judged(
            self.executor,
            ["drill", str(file), "--seed", str(seed)],
            f"seed {seed}",
            self.inconclusive_attempts.append,
        )
        if report is None:
            return
        tally.runs += 1
        if any(check["verdict"] == "fail" and check["name"] in self.blamed for check in report["checks"]):
            tally.failed += 1
            tally.store = report["store"]


def all_faults(drill: DrillSpec) -> Kept:
    """Return the schedule that keeps all of a drill's faults."""
    return tuple(range(len(drill.timeline)))
