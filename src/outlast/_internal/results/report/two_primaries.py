"""Finds the periods in which two servers were primary at once, and which of them committed writes.

The ``split_brain`` check is based on acknowledged writes, so it misses a second primary that committed
nothing. Such a primary is still worth reporting: it serves stale reads, and a single setting may be all that
kept it from committing.

Each server's samples are divided into terms, which are unbroken periods as primary, and every pair of terms
is tested for overlap. The cost is quadratic in the number of terms, plus one pass over the operations for
each overlap.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from outlast._internal.base.documents import JSON, document_of
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.access import writes
from outlast._internal.results.history.history import History, NodeObservation
from outlast._internal.results.history.op import Outcome

SAMPLE_GAP_MAX_NS: Final = 5 * NS_PER_S
"""The longest gap between two samples across which a server is assumed to have kept its role."""


@dataclass(frozen=True, slots=True)
class TwoPrimaries:
    """One period with two primaries, in seconds from the start of the workload.

    Roles are sampled, so the reported period can be shorter than the real one.

    Attributes:
        nodes: The two servers, the earlier primary first.
        committed: The servers on which a write was both sent and acknowledged within the period. None if no
            acknowledged write in the history records its server.
        synchronous: The servers whose commits had to wait for a standby throughout the period.
    """

    nodes: tuple[str, str]
    start_s: float
    end_s: float
    committed: tuple[str, ...] | None
    synchronous: tuple[str, ...] = ()

    @property
    def summary(self) -> str:
        """A sentence that describes the period and which of the two servers committed writes."""
        text = f"{' and '.join(self.nodes)} were both primary at least from {self.start_s:.1f} s to {self.end_s:.1f} s"
        if self.committed is None:
            return f"{text}; this workload cannot determine which of them committed writes"
        if not self.committed:
            return f"{text}; neither acknowledged writes"
        if len(self.committed) > 1:
            return (
                f"{text}; both acknowledged writes (roles are sampled, while split brain is timed by commits)"
            )
        (other,) = set(self.nodes) - set(self.committed)
        if other in self.synchronous:
            why = f"commits on {other} had to wait for a synchronous standby"
        else:
            why = f"{other} did not always wait for a standby, so its clients could have committed writes"
        return f"{text}; only {self.committed[0]} acknowledged writes; {why}"

    def to_document(self) -> dict[str, JSON]:
        return document_of(self, "nodes start_s end_s committed synchronous summary")


def two_primaries(history: History) -> tuple[TwoPrimaries, ...]:
    """Return the periods in which the samples prove that two servers were primary, in order of time."""
    periods = []
    terms = sorted(_terms(history.observations), key=lambda term: term[0].at_ns)
    for first, second in itertools.combinations(terms, 2):
        # Each term is an unbroken series of samples in which one server was primary. A sample is timestamped when
        # its response arrives, and by then the server may have stepped down. The next sample is requested later, so
        # it proves that the server had not. A term is therefore certain only up to its second-to-last sample.
        start_ns, end_ns = second[0].at_ns, min(first[-2].at_ns, second[-2].at_ns)
        if start_ns >= end_ns:
            continue
        nodes = (first[0].node, second[0].node)
        synchronous = tuple(
            term[0].node
            for term in (first, second)
            if all(seen.durability == "sync" for seen in term if start_ns <= seen.at_ns <= end_ns)
        )
        start_s, end_s = (round(seconds_in(history, at_ns), 3) for at_ns in (start_ns, end_ns))
        committed = _committed(history, nodes, start_ns, end_ns)
        periods.append(TwoPrimaries(nodes, start_s, end_s, committed, synchronous))
    return tuple(sorted(periods, key=lambda period: period.start_s))


def _terms(observations: Sequence[NodeObservation]) -> Iterator[list[NodeObservation]]:
    """Yield each unbroken series of two or more samples in which a server reported that it was primary."""
    samples = sorted((seen for seen in observations if seen.source == "node"), key=lambda seen: seen.at_ns)
    open_terms: dict[str, list[NodeObservation]] = {}
    terms = []
    for seen in samples:
        term = open_terms.pop(seen.node, [])
        if seen.role != "primary":
            continue
        if not term or seen.at_ns - term[-1].at_ns > SAMPLE_GAP_MAX_NS:
            term = []
            terms.append(term)
        term.append(seen)
        open_terms[seen.node] = term
    return (term for term in terms if len(term) > 1)


def _committed(history: History, nodes: Sequence[str], start_ns: int, end_ns: int) -> tuple[str, ...] | None:
    ops = history.ops
    acked = writes(ops) & (ops.node >= 0) & (ops.outcome_is(Outcome.OK) | ops.outcome_is(Outcome.LOCAL))
    if not acked.any():
        return None
    inside = acked & (ops.invoke_ns >= start_ns) & (ops.complete_ns <= end_ns)
    names = {ops.node_names[code] for code in np.unique(ops.node[inside]).tolist()}
    return tuple(node for node in nodes if node in names)
