"""Reads the live status of a run: one small file in its directory, replaced atomically up to twice a second.

``drill.run.live_feed`` writes ``RUN/live.json``. Its readers include ``status``, the exporter and the live page.
A file named ``live-run`` in a lab's directory points to the lab's newest run. The metrics exporter runs on a lab host,
which cannot see the lab's other directories. The exporter therefore gets its own copy of ``live-run``. This module
keeps its imports to a minimum.
"""

from __future__ import annotations

import contextlib
import json
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between

FILE: Final = "live.json"
POINTER: Final = "live-run"
STALE_S: Final = 5.0
VERSION: Final = 1


@dataclass(frozen=True, slots=True)
class LiveFault:
    """A fault of the run. All times are in seconds from the start of the workload.

    Attributes:
        at_s: When the injection returned.
        healed_s: When the healing finished.
        start_s: When the injection began.
        end_s: When the fault actually ended, or None while it is active.
    """

    fault: str
    targets: tuple[str, ...]
    at_s: float
    healed_s: float | None
    effective: bool | None
    start_s: float | None = None
    end_s: float | None = None


@dataclass(frozen=True, slots=True)
class Live:
    """The status of a run at one moment.

    Attributes:
        phase: The run's current phase, such as ``load``, ``judging`` or ``done``.
        at_ns: The monotonic time at which this status was written.
        ok, fail, info, open: The number of operations so far, by outcome. ``ok`` includes local-only commits.
        rate_per_s: Acknowledgements per second since the previous sample.
        outage_s: How long clients have been waiting for an acknowledgement.
        outage_worst_s: The longest outage so far. Once the run has been checked, it is the downtime that the check
            measured.
        p50_ms, p99_ms: The latency of the acknowledgements since the previous sample, or None if there were
            none.
        verdict: None until the run has a verdict.
    """

    run: str
    lab: str
    drill: str
    system: str
    phase: str
    at_ns: int
    elapsed_s: float = 0.0
    duration_s: float = 0.0
    ok: int = 0
    fail: int = 0
    info: int = 0
    open: int = 0
    rate_per_s: float = 0.0
    outage_s: float = 0.0
    outage_worst_s: float = 0.0
    faults: tuple[LiveFault, ...] = ()
    verdict: str | None = None
    p50_ms: float | None = None
    p99_ms: float | None = None
    version: int = VERSION

    @property
    def is_running(self) -> bool:
        """Whether the run has no verdict and its status is recent. A stale status suggests that the run was killed."""
        return self.verdict is None and seconds_between(self.at_ns, now_ns()) < STALE_S

    @property
    def faults_active(self) -> tuple[LiveFault, ...]:
        return tuple(fault for fault in self.faults if fault.healed_s is None and fault.end_s is None)


def read_live(folder: Path) -> Live | None:
    """Return the live status of a lab's newest run, or of a specific run.

    The result is None if the file is missing, has another version, or has unexpected fields.

    Args:
        folder: The directory of a lab or of a run.
    """
    place = folder / FILE
    with contextlib.suppress(OSError):
        if pointed := (folder / POINTER).read_text().strip():
            place = Path(pointed) / FILE
    try:
        raw = json.loads(place.read_text())
        if raw.get("version") != VERSION:
            return None
        faults = tuple(
            LiveFault(**{**fault, "targets": tuple(fault["targets"])}) for fault in raw.pop("faults")
        )
        return Live(**raw, faults=faults)
    except (OSError, ValueError, TypeError, KeyError, AttributeError):
        return None
