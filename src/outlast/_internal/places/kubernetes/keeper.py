"""The main process of an ephemeral container. One file, standard library only, Python 3.9 or newer.

Outlast runs its fault-injecting agents in that container. Kubernetes cannot remove an ephemeral container, so this
process ends the container by exiting once no agent has run for a while.

The arguments are that idle time in seconds, the directory of the agents' undo journals, and the kind of fault that the
container is for (``network`` or ``process``).
"""

import contextlib
import os
import signal
import sys
import time
from pathlib import Path


def _has_agent(folder: str) -> bool:
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if {b"outlast-agent", folder.encode()} <= set(file.read_bytes().split(b"\0")):
                return True
    return False


def _keep(idle_s: float, folder: str, use: str) -> None:
    # PID 1 ignores SIGTERM by default, which would delay the pod's deletion.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with contextlib.suppress(OSError):
        Path(folder).mkdir(0o700)
    used = time.monotonic()
    while time.monotonic() < used + idle_s:
        journals = list(Path(folder).glob("outlast-undo-*"))
        if _has_agent(folder):
            used = time.monotonic()
        elif journals and use == "process":  # an agent was killed before it could resume paused processes
            with contextlib.suppress(OSError):
                os.kill(-1, signal.SIGCONT)
            for journal in journals:
                journal.unlink(missing_ok=True)
        time.sleep(1)
    with contextlib.suppress(OSError):
        Path(folder).rmdir()


if __name__ == "__main__":
    _keep(float(sys.argv[1]), *sys.argv[2:])
