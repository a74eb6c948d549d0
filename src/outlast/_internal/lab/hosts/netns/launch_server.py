"""A server that imports the modules of a lab's processes once, and forks a launcher for each lab.

Its arguments name further modules to import. Each request on stdin holds a lab's directory and the launcher's three
standard streams. Every process of a lab starts as a copy of this one, so it imports only what those processes need.
"""

from __future__ import annotations

import gc
import os
import signal
import socket
import sys
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import NoReturn

from outlast._internal.base.gc_pause import pause_gc
from outlast._internal.lab.hosts.agent.serve import detach, run_to_exit
from outlast._internal.lab.hosts.netns import launch


def main() -> None:
    """Serve requests until stdin is closed."""
    with pause_gc():
        for module in sys.argv[1:]:
            import_module(module)
        gc.freeze()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel reaps the launchers
    requests = socket.socket(fileno=0)
    while True:
        folder, streams, _, _ = socket.recv_fds(requests, 1 << 16, 3)
        if not folder:
            return
        if os.fork() == 0:
            run_to_exit(partial(_launch, Path(os.fsdecode(folder)), streams))
        for stream in streams:
            os.close(stream)


def _launch(folder: Path, streams: list[int]) -> NoReturn:
    for place, stream in enumerate(streams):
        os.dup2(stream, place)
    detach(())
    os.setsid()
    launch.launch_and_reap(folder)


if __name__ == "__main__":
    main()
