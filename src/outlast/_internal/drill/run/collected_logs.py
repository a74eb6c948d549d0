"""Converts a cluster's logs and events into entries for a stored run's ``notes``, which reports display."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.documents import JSON
from outlast._internal.base.secrets import redacted_log
from outlast._internal.drill.run.log_excerpts import folded_lines
from outlast._internal.drill.run.node_logs import FOLDER
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.remote import CollectsLogs
from outlast._internal.results.history.cluster_logs import CLUSTER_LOGS, LOG_RULES, ClusterLogs, RunLogEntry
from outlast._internal.results.history.history import FaultRecord, LogExcerpt

LINES_MAX: Final = 300
"""The maximum number of log lines for each node that are stored in a run's ``notes``, for its report."""
EVENTS_MAX: Final = 300
EVENTS_FILE: Final = "events.log"


async def collect_logs(
    cluster: Cluster, folder: Path, start_ns: int, faults: Sequence[FaultRecord]
) -> dict[str, JSON]:
    """Return a cluster's logs and events as entries for the stored run's ``notes``, with secrets redacted.

    The events are also written to a file below ``folder``, the run's directory.

    The result is empty if the cluster does not implement ``CollectsLogs``.
    """
    if not isinstance(cluster, CollectsLogs):
        return {}
    collected = await cluster.collect_logs(start_ns)
    secrets = known_secrets(cluster)
    notes = [redacted_log(note, secrets) for note in collected.notes]

    def bounded(found: Sequence[LogExcerpt], most: int, what: str) -> list[RunLogEntry]:
        if len(found) > most:
            notes.append(f"this report omits {len(found) - most:,} of {len(found):,} {what}")
            found = _around_faults(found, most, faults)
        return [
            RunLogEntry(
                round(seconds_between(start_ns, line.at_ns), 3),
                line.node,
                line.log,
                redacted_log(line.text, secrets),
                line.times,
            )
            for line in found
        ]

    lines: list[RunLogEntry] = []
    for node in cluster.spec.members():
        found = await asyncio.to_thread(folded_lines, cluster, node.name, start_ns, now_ns(), faults)
        lines += bounded(found, LINES_MAX, f"log lines from {node.name}")
    events = bounded(collected.events, EVENTS_MAX, "events")
    _store_events(events, folder / FOLDER)
    logs = ClusterLogs(tuple(sorted(lines, key=lambda line: line.at_s)), tuple(events), tuple(notes))
    return {CLUSTER_LOGS: logs.to_document()} | ({LOG_RULES: collected.system} if collected.system else {})


def _around_faults(found: Sequence[LogExcerpt], most: int, faults: Sequence[FaultRecord]) -> list[LogExcerpt]:
    """Return the ``most`` lines that are nearest to the start or the healing of a fault, in time order.

    If there are no faults, return the last lines.
    """
    moments_ns = [at_ns for fault in faults for at_ns in (fault.started_ns, fault.healing_ns) if at_ns]
    moments_ns = moments_ns or [found[-1].at_ns]
    nearest = sorted(found, key=lambda line: min(abs(line.at_ns - at_ns) for at_ns in moments_ns))
    return sorted(nearest[:most], key=lambda line: line.at_ns)


def _store_events(events: Sequence[RunLogEntry], place: Path) -> None:
    if events:
        text = "".join(
            f"{event.at_s:.1f} s {event.node} {event.source}: {event.counted_text}\n" for event in events
        )
        with contextlib.suppress(OSError):  # this file is optional: the run's notes have the events too
            place.mkdir(exist_ok=True, mode=0o700)
            (place / EVENTS_FILE).write_text(text, encoding="utf-8")
