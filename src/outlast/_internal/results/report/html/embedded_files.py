"""The raw data that a page embeds as downloadable files: the run's document, operations and observations."""

from __future__ import annotations

import base64
import csv
import gzip
import io
from dataclasses import dataclass, fields
from typing import Final

import numpy as np
from arro3.core import Array
from arro3.io import write_csv
from nanoarrow.c_array import CArray

from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history import arrow
from outlast._internal.results.history.history import History, NodeObservation
from outlast._internal.results.history.op import I64, NONE, Outcome
from outlast._internal.results.report.html.series import OpTimes

OPS_MAX: Final = 120_000
"""The maximum number of operations that a page embeds.

The limit keeps the page of a run with a million operations small enough to send by email. The run's directory
still has all operations.
"""

NEAR_S: Final = 1.0
PAYLOAD_CHARS_MAX: Final = 2_000
_OUTCOMES: Final = ("ok", "fail", "info", "local")


@dataclass(frozen=True, slots=True)
class EmbeddedFile:
    """A file that is embedded in the page.

    Attributes:
        data: The file's contents, compressed with gzip and then encoded as base64.
        bytes: The file's uncompressed size.
    """

    ident: str
    file_name: str
    about: str
    data: str
    bytes: int


def embed(ident: str, file_name: str, about: str, content: bytes) -> EmbeddedFile:
    """Return a file, compressed for embedding."""
    squeezed = gzip.compress(content, compresslevel=6, mtime=0)
    return EmbeddedFile(ident, file_name, about, base64.b64encode(squeezed).decode(), len(content))


def ops_file(history: History, times: OpTimes, moments_s: list[float]) -> EmbeddedFile:
    """Return the operations as a CSV file. O(n).

    If there are more than ``OPS_MAX`` operations, they are selected in this order of priority: those that were
    lost, were committed only locally or have an unknown outcome; those near ``moments_s``; those that failed; and
    the rest. The first group that does not fit is sampled evenly.

    Args:
        moments_s: The times of notable events. Only the first 50 are used.
    """
    chosen = _chosen(times, moments_s)
    ops = history.ops
    total, kept = len(ops), len(chosen)
    fate = np.where(times.lost[chosen], "lost", "")
    key, value = ops.key[chosen], ops.value[chosen]
    took_ms = np.round(times.latency_s[chosen] * 1000, 3)
    columns: dict[str, CArray | Array] = {
        "op": arrow.numbers(chosen),
        "client": arrow.numbers(ops.process[chosen]),
        "invoked_ms": arrow.numbers(np.round(times.start_s[chosen] * 1000, 3)),
        "took_ms": arrow.numbers(took_ms, np.isnan(took_ms)),
        "outcome": _named(ops.outcome[chosen], _OUTCOMES),
        "node": _named(ops.node[chosen], ops.node_names),
        "timeline": arrow.numbers(ops.timeline[chosen]),
        "fate": arrow.texts(fate.tolist()),
        "f": _named(ops.f[chosen], ops.f_names),
        "key": arrow.numbers(key, key == NONE),
        "value": arrow.numbers(value, value == NONE),
        "lsn": arrow.numbers(ops.lsn[chosen]),
        "error": _named(ops.error[chosen], tuple(" ".join(text.split()) for text in ops.error_names)),
    }
    if ops.payload is not None:
        columns["payload"] = arrow.texts(
            (ops.payload[index] or "")[:PAYLOAD_CHARS_MAX] for index in chosen.tolist()
        )
    sink = io.BytesIO()
    write_csv(arrow.record_batch(columns), sink)
    which = f"all {total:,} operations" if kept == total else (
        f"{kept:,} of {total:,} operations: failed and lost ones, those near faults, and a sample of the "
            "rest; the run directory has all of them"
    )  # fmt: skip
    return embed("ops", "ops.csv", which, sink.getvalue())


def observations_file(history: History) -> EmbeddedFile:
    """Return the results of the node and DCS probes as a CSV file."""
    lines = io.StringIO()
    writer = csv.writer(lines, lineterminator="\n")
    if history.observations:
        names = [field.name for field in fields(NodeObservation)]
        writer.writerow("at_s" if name == "at_ns" else name for name in names)
        for observation in history.observations:
            values = {name: getattr(observation, name) for name in names}
            writer.writerow((values | {"at_ns": round(seconds_in(history, observation.at_ns), 6)}).values())
    about = f"{len(history.observations):,} probes of the nodes and the DCS"
    return embed("observations", "observations.csv", about, lines.getvalue().encode())


def _chosen(times: OpTimes, moments_s: list[float]) -> I64:
    total = len(times.outcome)
    if total <= OPS_MAX:
        return np.arange(total, dtype=np.int64)
    wanted = times.lost | (times.outcome == int(Outcome.LOCAL)) | (times.outcome == int(Outcome.INFO))
    near = np.zeros(total, dtype=np.bool_)
    for at_s in moments_s[:50]:
        near |= (times.end_s > at_s - NEAR_S) & (times.start_s < at_s + NEAR_S)
    chosen = np.zeros(total, dtype=np.bool_)
    for rank in (wanted, near, times.outcome == int(Outcome.FAIL), np.ones(total, dtype=np.bool_)):
        room = OPS_MAX - int(chosen.sum())
        more = np.flatnonzero(rank & ~chosen)
        if len(more) > room:
            chosen[more[np.linspace(0, len(more) - 1, max(0, room)).astype(np.int64)]] = True
            break
        chosen[more] = True
    return np.flatnonzero(chosen)


def _named(codes: np.ndarray[tuple[int], np.dtype[np.integer]], names: tuple[str, ...]) -> CArray:
    return arrow.texts(names[code] if code >= 0 else None for code in codes.tolist())
