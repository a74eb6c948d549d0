"""A server that imports a drill's modules once, and forks a process for each run.

Its client is ``campaigns/_forked_runs.py``. Each request on stdin contains the arguments, the directory for the
run, and three file descriptors: stdout, stderr, and a pipe that receives the run's PID and later its exit
status. The kernel sends SIGTERM to the runs when this process ends.
"""

from __future__ import annotations

import contextlib
import gc
import json
import os
import select
import signal
import socket
import sys
from functools import partial
from importlib import import_module
from typing import Final, NoReturn

os.environ["OPENBLAS_NUM_THREADS"] = "1"  # before numpy is imported: a process with threads must not fork

from outlast.cli.main import run
from outlast.hosts.agent.serve import detach, run_to_exit
from outlast.hosts.agent.syscalls import die_with_parent
from outlast.hosts.state import RUNS

_MODULES: Final = ("outlast.cli.experiments.drills", "outlast.hosts.netns.runtime", "numpy.ma")
_REAP_S: Final = 0.2


def _warm_up(systems: list[str]) -> None:
    from outlast.run.cause_rules import rules_of

    for module in _MODULES:
        import_module(module)
    for name in systems:
        rules_of(name)


def _run(words: list[str], folder: str, streams: list[int], server: int) -> NoReturn:
    for place, stream in enumerate([os.open(os.devnull, os.O_RDONLY), *streams]):
        os.dup2(stream, place)
    detach(())
    die_with_parent(signal.SIGTERM)
    if os.getppid() != server:
        sys.exit(1)
    os.setsid()
    os.environ[RUNS] = folder
    gc.enable()
    sys.exit(run(["-q", *words, "--json"]))


def _tell(pipe: int, number: int) -> None:
    with contextlib.suppress(BrokenPipeError):
        os.write(pipe, b"%d\n" % number)


def main() -> None:
    """Serve until stdin is closed. The arguments are the systems to prepare for."""
    gc.disable()
    _warm_up(sys.argv[1:])
    gc.freeze()
    requests, server = socket.socket(fileno=0), os.getpid()
    runs: dict[int, int] = {}
    while True:
        while runs and (ended := os.waitpid(-1, os.WNOHANG))[0]:
            _tell(runs[ended[0]], os.waitstatus_to_exitcode(ended[1]))
            os.close(runs.pop(ended[0]))
        if not select.select([requests], [], [], _REAP_S)[0]:
            continue
        message, descriptors, _, _ = socket.recv_fds(requests, 1 << 16, 3)
        if not message:
            return
        (*streams, status), (words, folder) = descriptors, json.loads(message)
        if (pid := os.fork()) == 0:
            run_to_exit(partial(_run, words, folder, streams, server))
        runs[pid] = status
        _tell(status, pid)
        for stream in streams:
            os.close(stream)


if __name__ == "__main__":
    main()
