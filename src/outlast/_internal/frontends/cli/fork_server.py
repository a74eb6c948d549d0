"""A server that imports a drill's modules once, and forks a process for each run.

Its client is ``experiments/campaigns/forked_runs.py``. Each request on stdin holds the runs' directory and four file
descriptors: a command socket, stdout, stderr, and a socket that receives the PID and later the exit status. The
forked process reads a command and runs it. It then exits, or answers that it has kept the lab for another command. The
kernel sends SIGTERM to the runs when this process ends.
"""

from __future__ import annotations

import asyncio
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
from pathlib import Path
from typing import Final, NoReturn

# Importing numpy starts OpenBLAS's threads unless this is set first. A process with threads cannot fork safely.
os.environ["OPENBLAS_NUM_THREADS"] = "1"

from outlast._internal.base import timeout_scaling
from outlast._internal.base.config import ClusterSpec, DrillSpec
from outlast._internal.base.config.validate import adapter_for
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.polling import SAVES_CPU
from outlast._internal.base.secrets import hide
from outlast._internal.drill.run.kept_lab import KEPT_LAB
from outlast._internal.drill.run.shared_lab import HandedLab
from outlast._internal.frontends.cli.main import run
from outlast._internal.frontends.cli.report_files import REPORTS_VARIABLE
from outlast._internal.frontends.cli.worker_exit import exit_on_sigterm, removed_at_exit
from outlast._internal.lab.hosts.agent.serve import detach, run_to_exit
from outlast._internal.lab.hosts.agent.syscalls import die_with_parent
from outlast._internal.lab.hosts.netns.kernel_trial import missing_parts
from outlast._internal.lab.hosts.netns.launcher import LAUNCH_SERVER, start_launch_server
from outlast._internal.lab.hosts.state import RUNS
from outlast._internal.lab.interfaces.start_copy import START_COPY, StartCopy

_MODULES: Final = (
    "outlast._internal.frontends.cli.experiments.drills",
    "outlast._internal.lab.hosts.netns.runtime",
    "outlast._internal.results.checkers.checks",
    "outlast._internal.postgres.clients.sql_load",
    "outlast._internal.postgres.clients.sql_final_read",
    "outlast._internal.postgres.clients.connection_probe",
    "numpy.ma",
)
_LAB_MODULES: Final = (
    "outlast._internal.drill.workloads.worker",
    "outlast._internal.postgres.workloads.base",
    "outlast._internal.postgres.clients.sql_worker",
    "outlast._internal.postgres.features.entry_probe",
    "outlast._internal.places.as_written.guest.firmware",
    "outlast._internal.places.as_written.guest.store",
)
"""The modules that the processes inside each lab would otherwise import."""
_SAMPLE_LOG: Final = 'LOG:  user=app password=secret --password x https://app:token@db/ {"key": "value"}\n'
_REAP_S: Final = 0.2


def _warm_up(systems: list[str]) -> None:
    from outlast._internal.drill.run.cause_rules import rules_of
    from outlast._internal.lab.interfaces.registry import system

    for module in _MODULES:
        import_module(module)
    for model in (ClusterSpec, DrillSpec):
        adapter_for(model)
    for name in systems:
        rules_of(name)
        system(name).warm_up_for_forks()
    missing_parts()
    hide(_SAMPLE_LOG)  # compiles the patterns that every run needs to store its logs


def _run(folder: str, streams: list[int], server: int, launch_server: int) -> NoReturn:
    commands, out, errors = streams
    for place, stream in enumerate([os.open(os.devnull, os.O_RDONLY), out, errors]):
        os.dup2(stream, place)
    commands, launch_server = detach([commands, launch_server])
    die_with_parent(signal.SIGTERM)
    if os.getppid() != server:
        sys.exit(1)
    os.setsid()
    os.environ[RUNS] = folder
    os.environ.pop(REPORTS_VARIABLE, None)  # one run's verdict must not stand in for the assessment's
    gc.enable()
    SAVES_CPU.set(True)
    LAUNCH_SERVER.set(socket.socket(fileno=launch_server))
    lab, channel = HandedLab(), socket.socket(fileno=commands)
    channel.setblocking(True)
    with removed_at_exit(lab):
        sys.exit(_run_commands(channel, lab))


def _run_commands(channel: socket.socket, lab: HandedLab) -> int:
    """Run commands for as long as each passes and leaves its lab reusable. Return the last exit status."""
    while message := channel.recv(1 << 16):
        words, copy = json.loads(message)
        KEPT_LAB.set(lab if copy else None)
        START_COPY.set(StartCopy(Path(copy)) if copy else None)
        # Timeouts are stretched on a busy machine. Measure that factor again, because the load may have changed.
        timeout_scaling.factor.cache_clear()
        code = run(["-q", *words, "--json"])
        exit_on_sigterm()  # Reinstall the SIGTERM handler, which the run's event loop has reset.
        if code != 0:
            return code
        try:
            asyncio.run(lab.prove_unchanged())
        except ClusterError:
            return 0
        channel.send(b"failed over" if lab.has_other_primary else b"kept")
    return 0


def _reply(pipe: int, number: int) -> None:
    with contextlib.suppress(BrokenPipeError):
        os.write(pipe, b"%d\n" % number)


def main() -> None:
    """Serve requests until stdin is closed. The command-line arguments name the systems whose modules to preload."""
    gc.disable()
    launch_server = start_launch_server(_LAB_MODULES).detach()
    _warm_up(sys.argv[1:])
    gc.freeze()
    requests, server = socket.socket(fileno=0), os.getpid()
    runs: dict[int, int] = {}
    while True:
        while runs and (ended := os.waitpid(-1, os.WNOHANG))[0]:
            _reply(runs[ended[0]], os.waitstatus_to_exitcode(ended[1]))
            os.close(runs.pop(ended[0]))
        if not select.select([requests], [], [], _REAP_S)[0]:
            continue
        message, descriptors, _, _ = socket.recv_fds(requests, 1 << 16, 4)
        if not message:
            return
        *streams, status = descriptors
        if (pid := os.fork()) == 0:
            run_to_exit(partial(_run, os.fsdecode(message), streams, server, launch_server))
        runs[pid] = status
        _reply(status, pid)
        for stream in streams:
            os.close(stream)


if __name__ == "__main__":
    main()
