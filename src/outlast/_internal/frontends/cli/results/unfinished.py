"""Reports on a run that has no verdict, because it is still running, was interrupted or killed, or crashed."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING

from outlast._internal.frontends.cli.output import EXIT_CODES, print_json, say
from outlast._internal.results.history.live import Live
from outlast._internal.results.report.fault_report import span

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON


def report_unfinished(folder: Path, live: Live, as_json: bool) -> int:
    """Print how far a run got, and return the exit code for ``unknown``. ``live`` is the run's last sample."""
    state = "runs still" if live.is_running else "ended without a verdict"
    if as_json:
        faults: list[JSON] = [{**asdict(fault), "targets": list(fault.targets)} for fault in live.faults]
        print_json(
            {
                "drill": live.drill,
                "system": live.system,
                "verdict": "unknown",
                "unfinished": state,
                "store": str(folder),
                "duration_s": live.elapsed_s,
                "ops": {"ok": live.ok, "fail": live.fail, "info": live.info},
                "outage_s": live.outage_worst_s,
                "faults": faults,
            }
        )
    else:
        what = "is still running" if live.is_running else "ended without a verdict"
        say(
            f"{live.drill} on {live.system} {what}, after {live.elapsed_s:.1f} of {live.duration_s:g} s of load."
        )
        counts = f"{live.ok:,} succeeded, {live.fail:,} failed, {live.info:,} unknown"
        say(f"  Operations      {counts if live.ok or live.fail or live.info else 'none recorded'}")
        say(f"  Longest outage  {live.outage_worst_s:.1f} s")
        for fault in live.faults:
            start_s = fault.at_s if fault.start_s is None else fault.start_s
            when = span(start_s, fault.healed_s if fault.end_s is None else fault.end_s)
            say(f"  Fault           {fault.fault} on {', '.join(fault.targets)} {when}")
        say(f"  Recording       {folder / 'ops'}")
    return EXIT_CODES["unknown"]
