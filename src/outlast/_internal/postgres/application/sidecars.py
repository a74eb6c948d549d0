"""Runs the services that a user's program needs, such as Redis. Runs in a worker process on the clients' host."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from outlast._internal.postgres.application.process_samples import socket_inodes
from outlast._internal.postgres.application.settings import Sidecar
from outlast._internal.postgres.clients.own_program import POLL_S, killing_afterwards
from outlast._internal.postgres.clients.process_marks import marked_processes, marking

LOG: Final = "log/sidecar-{}.log"
"""The path of a sidecar's log in the host's directory, given the sidecar's number."""
STOP_TIMEOUT_S: Final = 5.0
_TCP_LISTENS: Final = "0A"
_UNIX_LISTENS: Final = "00010000"


class SidecarError(Exception):
    """A sidecar did not start, or has exited."""


class RunningSidecar:
    """A sidecar's process."""

    def __init__(self, name: str, sidecar: Sidecar, process: subprocess.Popen[bytes], mark: int) -> None:
        self.name, self._port, self._process, self._mark = name, sidecar.port, process, mark

    def check_running(self) -> None:
        """Raise SidecarError if the sidecar has exited."""
        code = self._process.poll()
        if code is not None:
            hint = "" if code else ". It must keep running in the foreground"
            raise SidecarError(f"the sidecar {self.name} exited with code {code}{hint}")

    def wait_until_ready(self, timeout_s: float) -> str:
        """Return where the sidecar listens, once it does. Another program's socket does not count."""
        wanted = f"port {self._port}" if self._port else ""
        deadline_s = time.monotonic() + timeout_s
        while True:
            self.check_running()
            places = _listening(self._mark)
            if wanted in places or (places and not wanted):
                return wanted or places[0]
            if time.monotonic() > deadline_s:
                others = f", but on {places[0]}" if places else ""
                raise SidecarError(
                    f"the sidecar {self.name} did not listen on {wanted or 'any socket'} within {timeout_s:.0f} s"
                    f"{others}. A program that opens no socket belongs under processes"
                )
            time.sleep(POLL_S / 2)


@contextlib.contextmanager
def running(
    number: int, name: str, sidecar: Sidecar, folder: str, env: Mapping[str, str], mark: int
) -> Iterator[RunningSidecar]:
    """Run a sidecar during a ``with`` block. Raises SidecarError."""
    with Path(LOG.format(number)).open("wb") as log, marking(mark):
        try:
            process = subprocess.Popen(
                sidecar.argv,
                cwd=folder,
                env=env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        except OSError as error:
            raise SidecarError(f"the sidecar {name} cannot run: {error.strerror}") from None
    with killing_afterwards(process.pid):
        try:
            yield RunningSidecar(name, sidecar, process, mark)
        finally:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, signal.SIGTERM)
                process.wait(STOP_TIMEOUT_S)


def _listening(mark: int) -> list[str]:
    """Describe each socket on which a process with this mark listens."""
    inodes: set[int] = set()
    for pid in marked_processes({mark}):
        inodes |= socket_inodes(pid)
    places = []
    for fields in (*_table("tcp"), *_table("tcp6")):
        if fields[3] == _TCP_LISTENS and int(fields[9]) in inodes:
            places.append(f"port {int(fields[1].rpartition(':')[2], 16)}")
    for fields in _table("unix"):
        if fields[3:4] == [_UNIX_LISTENS] and int(fields[6]) in inodes:
            places.append("a Unix socket")
    return places


def _table(name: str) -> list[list[str]]:
    """Return the rows of a table of sockets, which proc_pid_net(5) describes."""
    try:
        lines = Path("/proc/self/net", name).read_text(errors="replace").splitlines()
    except FileNotFoundError:  # the kernel has no IPv6
        return []
    return [line.split() for line in lines[1:]]
