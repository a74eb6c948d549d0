"""A worker process that executes the runs of a campaign (a series of runs) in turn, and may reuse one lab for them.

It reads one line of JSON for each run, ``{"words": […], "reuse": bool}``, where ``words`` holds the command-line
arguments, and runs ``outlast WORDS --json``. After the command's own output, it prints ``{"exit": code, "reused":
bool}``. It removes its lab and exits after a run that does not pass, at the end of its input, and on SIGTERM.
"""

from __future__ import annotations

import json
import sys

from outlast._internal.base import timeout_scaling
from outlast._internal.drill.run.kept_lab import KEPT_LAB, KeptLab
from outlast._internal.frontends.cli.main import run
from outlast._internal.frontends.cli.worker_exit import exit_on_sigterm, removed_at_exit


def serve(kept: KeptLab) -> None:
    """Execute the runs that stdin requests, until one does not pass."""
    for line in sys.stdin:
        asked = json.loads(line)
        KEPT_LAB.set(kept if asked["reuse"] else None)
        kept.is_reused = False
        # Measure the timeout scaling again, because the machine may have become busier.
        timeout_scaling.factor.cache_clear()
        code = run(["-q", *asked["words"], "--json"])
        exit_on_sigterm()  # Reinstall the SIGTERM handler, which the run's event loop has reset.
        sys.stdout.write(json.dumps({"exit": code, "reused": kept.is_reused}) + "\n")
        sys.stdout.flush()
        if code != 0:
            return


def main() -> None:
    """Serve requests, and always remove the lab afterwards."""
    kept = KeptLab()
    with removed_at_exit(kept):
        serve(kept)


if __name__ == "__main__":
    main()
