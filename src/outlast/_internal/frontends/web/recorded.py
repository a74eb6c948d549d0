"""Reads a lab's recent runs, to fill the web UI's chart and log for the time before the UI started watching it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import asdict
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.frontends.web.lab_snapshot import LogEntry, run_entries
from outlast._internal.lab.hosts.state import run_folders
from outlast._internal.results.history.live import Live
from outlast._internal.results.history.live_samples import read_samples

RUNS_MAX: Final = 60


def run_document(live: Live, at_ms: int) -> JSON:
    """Serialise a run's live status as JSON, for the ``run`` field of a chart point.

    Args:
        at_ms: The wall-clock time at which the run published the status.
    """
    document: JSON = json.loads(json.dumps({**asdict(live), "at_ms": at_ms}))
    return document


def recorded(lab: str, since_ms: int) -> tuple[list[JSON], list[JSON]]:
    """Return the chart points and log entries that runs on a lab have recorded since ``since_ms``, oldest first."""
    runs = [read_samples(folder, lab, since_ms) for folder in run_folders()[-RUNS_MAX:]]
    samples = sorted((sample for run in runs for sample in run), key=lambda sample: sample[0])
    entries = sorted((entry for run in runs for entry in _entries(run)), key=lambda entry: entry[0])
    return (
        [
            {"at_ms": at_ms, "nodes": {}, "lag": {}, "run": run_document(live, at_ms)}
            for at_ms, live in samples
        ],
        [{"at_ms": at_ms, **asdict(entry)} for at_ms, entry in entries if at_ms >= since_ms],
    )


def _entries(samples: list[tuple[int, Live]]) -> Iterator[tuple[int, LogEntry]]:
    # Only the last samples of a long run are available. If the first sample is from mid-run, use it as the previous
    # sample, so that it is not logged as the start of the run.
    before = samples[0][1] if samples and samples[0][1].elapsed_s else None
    for at_ms, live in samples:
        yield from ((at_ms, entry) for entry in run_entries(before, live))
        before = live
        start_ms = at_ms - round(live.elapsed_s * 1000)
        for fault in live.faults:
            # ``live.faults`` also lists actions, such as a switchover.
            what = f"{fault.fault} on {', '.join(fault.targets)}"
            began_s = fault.at_s if fault.start_s is None else fault.start_s
            yield start_ms + round(began_s * 1000), LogEntry("fault", f"{what} started")
            if fault.healed_s is not None:
                yield start_ms + round(fault.healed_s * 1000), LogEntry("heal", f"{what} ended")
