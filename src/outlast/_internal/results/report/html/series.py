"""Time series of a run's operations, in buckets: throughput by outcome, and latency percentiles."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np
import numpy.typing as npt

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.durability.writes import missing_writes
from outlast._internal.results.history.access import without_probes
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import F64, NEVER, Mask, Outcome

WIDTHS_S: Final = (
    *(0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0, 60.0, 120.0),
    *(300.0, 600.0, 1800.0, 3600.0),
)
QUANTILES: Final = {"p50": 0.5, "p95": 0.95, "p99": 0.99, "max": 1.0}


@dataclass(frozen=True, slots=True)
class OpTimes:
    """The times and outcomes of a history's operations, as arrays with one element for each operation.

    Attributes:
        start_s: The invocation time, in seconds from the start of the workload.
        end_s: The completion time, or the invocation time if the operation never completed.
        latency_s: The latency, or NaN if the operation never completed.
        lost: Whether the operation was acknowledged but is missing from the final read.
        hidden: Whether the operation is left out of the charts. If this field is None, all operations are shown.
    """

    start_s: F64
    end_s: F64
    latency_s: F64
    outcome: npt.NDArray[np.uint8]
    lost: Mask
    hidden: Mask | None = None


def op_times(history: History) -> OpTimes:
    """Return the times and outcomes of all operations. O(n log n)."""
    ops = history.ops
    origin = history.start_ns or (int(ops.invoke_ns[0]) if len(ops) else 0)
    done = ops.complete_ns != NEVER
    start_s = (ops.invoke_ns - origin) / NS_PER_S
    end_s = np.where(done, (np.where(done, ops.complete_ns, 0) - origin) / NS_PER_S, start_s)
    latency_s = np.where(done, end_s - start_s, np.nan)
    lost = lost_writes(history)
    return OpTimes(start_s, end_s, latency_s, ops.outcome, lost, _probes(history) & ~lost)


def _probes(history: History) -> Mask:
    """Return the mask of probes: operations that Outlast sends to one fixed node, whether or not it is the primary.

    The charts omit them unless they were lost, because a standby refuses a probe's write, and a probe can succeed
    while the application is still cut off. See ``without_probes`` for a workload that has only probes.
    """
    ops = history.ops
    probes = np.zeros(len(ops), dtype=np.bool_)
    if not ops.probes:
        return probes
    for code in range(len(ops.f_names)):
        mine = ops.f == code
        probes |= mine & ~without_probes(ops, mine)
    return probes


def lost_writes(history: History) -> Mask:
    """Return the mask of the acknowledged writes among those that ``missing_writes`` finds. O(n log n)."""
    lost = np.zeros(len(history.ops), dtype=np.bool_)
    for _, missing in missing_writes(history):
        lost |= history.ops.outcome_is(Outcome.OK) & missing
    return lost


@dataclass(frozen=True, slots=True)
class Series:
    """Throughput and latency in consecutive buckets of ``width_s`` seconds, beginning at ``start_s``.

    Four arrays hold operations per second: ``kept`` (acknowledged and not lost), ``lost`` (acknowledged, then
    lost), ``refused`` (failed) and ``unknown`` (indefinite, or committed only locally). ``latency_ms`` has an array for
    each of ``QUANTILES``, with NaN for a bucket that has no acknowledged operation.
    """

    start_s: float
    width_s: float
    kept: F64
    lost: F64
    refused: F64
    unknown: F64
    latency_ms: dict[str, F64]

    def __len__(self) -> int:
        return len(self.kept)


def bucket_width_s(seconds: float, buckets_max: int) -> float:
    """Return the smallest of ``WIDTHS_S`` that gives at most ``buckets_max`` buckets, or else the largest."""
    return next((width for width in WIDTHS_S if width * buckets_max >= seconds), WIDTHS_S[-1])


def series(times: OpTimes, start_s: float, end_s: float, width_s: float) -> Series:
    """Aggregate operations into buckets by completion time. O(n log n), for one sort.

    The buckets begin at ``start_s``. The last one has the full width, so it may extend beyond ``end_s``.
    """
    count = max(1, int(np.ceil((end_s - start_s) / width_s)))
    inside = (times.end_s >= start_s) & (times.end_s < start_s + count * width_s)
    if times.hidden is not None:
        inside &= ~times.hidden
    bucket = ((times.end_s[inside] - start_s) / width_s).astype(np.int64).clip(0, count - 1)
    outcome, lost = times.outcome[inside], times.lost[inside]

    def rate(chosen: Mask) -> F64:
        return np.bincount(bucket[chosen], minlength=count) / width_s

    acked = outcome == int(Outcome.OK)
    return Series(
        start_s,
        width_s,
        kept=rate(acked & ~lost),
        lost=rate(lost),
        refused=rate(outcome == int(Outcome.FAIL)),
        unknown=rate((outcome == int(Outcome.INFO)) | (outcome == int(Outcome.LOCAL))),
        latency_ms=_latencies(bucket[acked], times.latency_s[inside][acked] * 1000, count),
    )


def _latencies(bucket: npt.NDArray[np.int64], latency_ms: F64, count: int) -> dict[str, F64]:
    """Return each bucket's latency quantiles, using a single sort on a key that combines bucket and latency."""
    if not len(latency_ms):
        return {name: np.full(count, np.nan) for name in QUANTILES}
    step = float(latency_ms.max()) * 2 + 1
    ordered = np.sort(bucket * step + latency_ms)
    sizes = np.bincount(bucket, minlength=count)
    first = np.concatenate([[0], np.cumsum(sizes)[:-1]])
    there = sizes > 0
    quantiles = {}
    for name, share in QUANTILES.items():
        values = np.full(count, np.nan)
        place = first[there] + np.ceil(share * sizes[there] - 1e-9).astype(np.int64).clip(1) - 1
        values[there] = ordered[place] - np.flatnonzero(there) * step
        quantiles[name] = values
    return quantiles
