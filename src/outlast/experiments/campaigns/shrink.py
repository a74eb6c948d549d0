"""The smallest schedule of faults that still fails, found by leaving faults out and running what remains.

Delta debugging: halves of the schedule are tried alone and left out, then quarters, and so on, until no single fault
can be left out. Runs are not exact: a schedule is run a few times, and counts as failing when it fails in enough of
them. What a shorter schedule leaves idle is cut out of it, so that it also takes less time. The faults just
before the failure are tried first, which as a rule saves all the long runs. Then load, cluster and faults are reduced.

Source: Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing Input, IEEE TSE 28 (2002), ddmin.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice, pairwise
from pathlib import Path
from typing import Any, Final

from outlast.clock import seconds_between
from outlast.config import ClusterSpec, DrillSpec, TimelineEntry, WorkloadSpec
from outlast.config.cluster import without_node
from outlast.config.target_lists import split_targets
from outlast.config.writing import written_drill
from outlast.errors import UnavailableError
from outlast.experiments.campaigns.executor import Executor, judged, together
from outlast.experiments.campaigns.search import describe
from outlast.history.history import History
from outlast.workloads import WORKLOADS

SUSPECTS: Final = 2
UNREPLICATED_S: Final = 1.0
"""A write may be lost to a fault that comes so much later."""
RATE_MIN: Final = 20.0
NARROWER: Final = {
    "all": "majority",
    "majority": "primary",
    "minority": "one-standby",
    "dcs-all": "dcs-majority",
    "dcs-majority": "dcs-leader",
}

Kept = tuple[int, ...]
"""The places, in the timeline of the whole drill, of the faults that a schedule keeps."""


@dataclass(frozen=True, slots=True)
class Repeats:
    """How often a schedule is run, and how many of these runs must fail."""

    needed: int
    of: int


@dataclass(slots=True)
class Tally:
    """The results of the runs of one schedule. store: of a run that failed."""

    failed: int = 0
    runs: int = 0
    store: str = ""


async def smallest(kept: Kept, fails: Callable[[Kept], Awaitable[bool]]) -> Kept:
    """Return a part of a failing schedule that fails, and from which no single fault can be left out.

    fails: runs a schedule. It is asked about twice the logarithm of the number of faults where one of them does it, at
    most the square. What fails without any fault has an empty schedule.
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
    """Return a drill with some of its timeline only, and without the time that the rest took.

    Between two that stay there is as much time as the first had until its next, or the second since the one before,
    whichever is more. A timeline in which something repeats keeps its times.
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
    """Return the last faults before the first operation that failed checks give as evidence; () when they give none."""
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
        """Return its drill file."""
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
    return _with_load(
        case,
        lambda load: (
            load
            if not getattr(WORKLOADS.get(load.name), "takes_clients", True)
            else replace(load, clients=replace(load.clients, follow=-(-load.clients.follow // 4)))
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
"""Makes a case smaller, or returns an equal one."""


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
    """Yield the ways in which a case may get smaller, each with its name: first those that make runs cheaper."""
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
    """Runs parts of a failed drill. blamed: the checks that failed; others are no sign of the same failure.

    seeds: one for each run. folder: for the drill files that are tried. say: is told of each step. tallies: of all that
    was tried, by the text of its file.
    """

    whole: Reproducer
    blamed: frozenset[str]
    seeds: Iterator[int]
    repeats: Repeats
    executor: Executor
    folder: Path
    say: Callable[[str], None]
    tallies: dict[str, Tally] = field(default_factory=dict)

    async def fewest_faults(self, first: Kept = ()) -> Reproducer | None:
        """Return the smallest schedule that fails; None when the whole does too rarely. first: is tried before it."""

        def part(kept: Kept) -> Reproducer:
            return replace(self.whole, drill=with_faults(self.whole.drill, kept))

        async def fails(kept: Kept) -> bool:
            return await self._fails(part(kept), describe(part(kept).drill.timeline) or "no fault")

        for start in filter(None, (first, all_faults(self.whole.drill))):
            if await fails(start):
                return part(await smallest(start, fails))
        return None

    async def reduce(self, case: Reproducer) -> Reproducer:
        """Return a failing case with each of its reductions applied for as long as it still fails."""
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
        """Run a case again so many times, or until the result is clear. Raises UnavailableError."""
        tally, file = Tally(), self.folder / "case.yaml"
        file.write_text(case.text())
        while runs and not is_enough(tally):
            at_once = min(runs, self.executor.places)
            await together(self._once(file, tally, seed) for seed in islice(self.seeds, at_once))
            runs -= at_once
        return tally

    async def _fails(self, case: Reproducer, what: str) -> bool:
        """Whether a case fails often enough: it is run until that is decided, and never again."""
        if (text := case.text()) not in self.tallies:
            self.say(f"trying {what}")
            tally = self.tallies[text] = await self.repeat(case, self.repeats.of, self._is_decided)
            self.say(f"{tally.failed} of {tally.runs} runs failed")
        return self.tallies[text].failed >= self.repeats.needed

    def _is_decided(self, tally: Tally) -> bool:
        passed = tally.runs - tally.failed
        return tally.failed >= self.repeats.needed or passed > self.repeats.of - self.repeats.needed

    async def _once(self, file: Path, tally: Tally, seed: int) -> None:
        """Run a schedule once, again while the machine is too busy; what proves nothing to the end is not counted."""
        report = await judged(self.executor, ["drill", str(file), "--seed", str(seed)])
        if report is None:
            return
        tally.runs += 1
        if any(check["verdict"] == "fail" and check["name"] in self.blamed for check in report["checks"]):
            tally.failed += 1
            tally.store = report["store"]


def all_faults(drill: DrillSpec) -> Kept:
    """Return the whole schedule of a drill."""
    return tuple(range(len(drill.timeline)))
