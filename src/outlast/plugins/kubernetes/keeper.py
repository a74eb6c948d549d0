"""The main process of an ephemeral container. One file, standard library only, Python 3.9 or newer.

Kubernetes cannot remove such a container, so it ends by itself once no agent has run in it for a while. Arguments: that
time in seconds, the agents' journal folder, and ``network`` or ``process``.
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
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # PID 1 ignores it, delaying pod deletion
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with contextlib.suppress(OSError):
        Path(folder).mkdir(0o700)
    used = time.monotonic()
    while time.monotonic() < used + idle_s:
        journals = list(Path(folder).glob("outlast-undo-*"))
        if _has_agent(folder):
            used = time.monotonic()
        elif journals and use == "process":  # an agent was killed together with its parent
            with contextlib.suppress(OSError):
                os.kill(-1, signal.SIGCONT)
            for journal in journals:
                journal.unlink(missing_ok=True)
        time.sleep(1)
    with contextlib.suppress(OSError):
        Path(folder).rmdir()


if __name__ == "__main__":
    _keep(float(sys.argv[1]), *sys.argv[2:])
