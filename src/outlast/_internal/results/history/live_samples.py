"""Stores a run's recent status samples, as about one JSON line per second.

The live web page uses the samples to chart the time before the user opened the page.
"""

from __future__ import annotations

import contextlib
import json
from collections import deque
from dataclasses import asdict, replace
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import wall_ms
from outlast._internal.base.files import write_atomic
from outlast._internal.results.history.live import Live, read_live

SAMPLES_FILE: Final = "live-samples.jsonl"
SAMPLES_KEPT: Final = 900
SAMPLE_MS: Final = 900


class SampleWriter:
    """Appends to a run's samples. The file never has more than twice SAMPLES_KEPT lines."""

    def __init__(self, folder: Path) -> None:
        self._path = folder / SAMPLES_FILE
        self._lines: deque[str] = deque(maxlen=SAMPLES_KEPT)
        self._written = 0
        self._last = (0, "")

    def add(self, live: Live) -> None:
        """Record a sample if ``SAMPLE_MS`` has passed since the last one, or if the run has entered a new phase.

        A write error is ignored.
        """
        at_ms = wall_ms()
        if at_ms - self._last[0] < SAMPLE_MS and live.phase == self._last[1]:
            return
        self._last = (at_ms, live.phase)
        line = json.dumps({"at_ms": at_ms, **asdict(replace(live, faults=()))}, separators=(",", ":")) + "\n"
        self._lines.append(line)
        self._written += 1
        with contextlib.suppress(OSError):
            if self._written > 2 * SAMPLES_KEPT:
                write_atomic(self._path, "".join(self._lines))
                self._written = len(self._lines)
            else:
                with self._path.open("a", encoding="utf-8") as file:
                    file.write(line)


def read_samples(folder: Path, lab: str, since_ms: int) -> list[tuple[int, Live]]:
    """Return a run's samples since ``since_ms``, as (wall-clock time in ms, sample), oldest first.

    The result is [] if the run was not on ``lab``. Lines that cannot be read are skipped. The file stores no faults.
    The last sample of the ``load`` phase gets the run's current list of faults, and the other samples have none.
    """
    path = folder / SAMPLES_FILE
    try:
        if (
            path.stat().st_mtime * 1000 < since_ms
            or (newest := read_live(folder)) is None
            or newest.lab != lab
        ):
            return []
        lines = path.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return []
    samples = []
    for line in lines:
        with contextlib.suppress(ValueError, TypeError, KeyError, AttributeError):
            raw = json.loads(line)
            if (at_ms := int(raw.pop("at_ms"))) >= since_ms:
                samples.append((at_ms, Live(**{**raw, "faults": ()})))
    if loading := [place for place, (_, sample) in enumerate(samples) if sample.phase == "load"]:
        at_ms, sample = samples[loading[-1]]
        samples[loading[-1]] = (at_ms, replace(sample, faults=newest.faults))
    return samples
