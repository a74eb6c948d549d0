"""Fakes the data directory and PostgreSQL's programs for the Patroni code that runs in the simulation."""

from __future__ import annotations

import io
import posixpath
import subprocess
from collections.abc import Sequence
from typing import Any, Final

from outlast._internal.systems.patroni.simulation.adapter.context import Context, nothing
from outlast._internal.systems.patroni.simulation.adapter.sandbox import Sandbox, stand_in
from outlast._internal.systems.patroni.simulation.adapter.sql import (
    SERVER_VERSION,
    SYSTEM_ID,
    DriverError,
    SqlConnection,
)
from outlast._internal.systems.patroni.simulation.model.postgres import (
    CHECKPOINT_BYTES,
    VirtualServer,
    format_lsn,
)

_PROGRAM_S: Final = 0.008
_POSTMASTER_SPAWN_S: Final = 0.5
"""The seconds to spawn the postmaster, which Patroni does through a new Python interpreter."""
_CONNECT_TIMEOUT_S: Final = 3.0


class Postmaster:
    """A stand-in for Patroni's handle to a postmaster process."""

    def __init__(self, context: Context) -> None:
        self._world = context.world
        self._server = context.server
        self._process = self._server.process

    def is_running(self) -> bool:
        return self._process.is_alive

    def signal_stop(self, mode: str, _pg_ctl: str = "") -> bool | None:
        """Request a shutdown. Return True if the postmaster has already exited."""
        if not self._process.is_alive:
            return True
        self._server.stop(mode)
        return None

    def signal_kill(self) -> bool:
        """Kill the postmaster and its children."""
        self._process.kill()
        self._world.refresh()
        return True

    def wait(self, timeout: float | None = None) -> None:
        """Wait for the postmaster to exit. Raises TimeoutError."""
        if not self._world.changes.until(lambda: not self._process.is_alive, timeout):
            raise TimeoutError("the postmaster has not exited")

    def wait_for_user_backends_to_close(self, timeout: float | None) -> bool:
        """Wait until the simulated server is stopping or has exited. Its sessions then count as closed."""
        return self._world.changes.until(
            lambda: not self._process.is_alive or self._server.phase == "stopping", timeout
        )


class ServerPrograms:
    """Emulates PostgreSQL's command-line programs on the current node."""

    def __init__(self, context: Context, *, can_rewind: bool) -> None:
        self._context = context
        self._can_rewind = can_rewind

    def call(self, argv: Sequence[str], **_options: object) -> int:
        """Run a program and return its exit status."""
        context, server = self._context, self._context.server
        context.spend(_PROGRAM_S)
        match [posixpath.basename(argv[0]), *argv[1:]]:
            case ["pg_isready", *_]:
                answers = context.world.changes.until(lambda: server.answers, _CONNECT_TIMEOUT_S)
                return 2 if not (answers and server.process.is_alive) else int(server.phase != "up")
            case ["pg_ctl", "reload", *_] if server.process.is_alive:
                server.reload()
            case ["pg_ctl", "promote", *_] if server.process.is_alive and server.in_recovery:
                server.promote()
            case ["pg_ctl", "reload" | "promote", *_]:
                return 1
            case ["pg_rewind", "--help"]:
                pass
            case ["pg_rewind", *_]:
                return self._rewind(server, argv[argv.index("--source-server") + 1])
            case ["postgres", "--single", *_]:
                context.spend(0.3)
                if server.process.is_alive:
                    return 1
                server.recover_alone()
            case _:
                raise NotImplementedError(f"the command {argv} is not simulated")
        return 0

    def output(self, argv: Sequence[str], **_options: object) -> bytes:
        """Run a program and return what it prints."""
        self._context.spend(_PROGRAM_S)
        if "-C" in argv and argv[argv.index("-C") + 1] in (
            "archive_mode",
            "archive_command",
            "restore_command",
        ):
            return b"\n"
        if posixpath.basename(argv[0]) != "pg_controldata":
            raise NotImplementedError(f"the command {argv} is not simulated")
        server = self._context.server
        recovers = server.control_state.endswith("recovery")
        return (
            f"Database system identifier: {SYSTEM_ID}\n"
            f"Database cluster state: {server.control_state}\n"
            f"Latest checkpoint location: {format_lsn(server.checkpoint_lsn)}\n"
            f"Latest checkpoint's TimeLineID: {server.checkpoint_timeline}\n"
            f"Minimum recovery ending location: {format_lsn(server.lsn * recovers)}\n"
            f"Min recovery ending loc's timeline: {server.branch.timeline * recovers}\n"
            f"wal_log_hints setting: {'on' if self._can_rewind else 'off'}\n"
        ).encode()

    def waldump(self, argv: Sequence[str], **_options: object) -> object:
        """Emulate pg_waldump. It prints the shutdown checkpoint, whichever record Patroni asks for."""
        if posixpath.basename(argv[0]) != "pg_waldump":
            raise NotImplementedError(f"the command {argv} is not simulated")
        self._context.spend(_PROGRAM_S)
        lsn = self._context.server.checkpoint_lsn
        record = (
            f"rmgr: XLOG len (rec/tot): 114/ 114, tx: 0, lsn: {lsn >> 32:X}/{lsn & 0xFFFFFFFF:08X}, "
            f"prev {format_lsn(lsn - CHECKPOINT_BYTES)}, desc: CHECKPOINT_SHUTDOWN"
        )
        end = f"error in WAL record at {format_lsn(lsn)}: invalid record length at {format_lsn(lsn + CHECKPOINT_BYTES)}"
        printed = record.encode(), b"" if argv[-1] == "1" else end.encode()
        return stand_in(communicate=lambda: printed, wait=nothing)

    def clone(self, member: Any, *_options: object) -> bool:
        """Simulate a base backup from ``member`` to the current node, and return whether it succeeded."""
        source = self._copy_source(member.conn_kwargs()["host"]) if member and member.conn_url else None
        if source is not None:
            self._context.server.copy_from(source)
            self._context.world.note(self._context.node, f"reseeded from {source.name}")
        return source is not None

    def open(self, path: str, _mode: str = "r") -> io.StringIO:
        """Open one of the few files that Patroni reads outside its configuration handler."""
        if path.endswith(".history"):
            return io.StringIO(self._context.server.branch.history())
        files = {"PG_VERSION": str(SERVER_VERSION // 10000), "postmaster.opts": "", "null": ""}
        return io.StringIO(files[posixpath.basename(path)])

    def _copy_source(self, host: str) -> VirtualServer | None:
        """Sleep for the duration of a copy. Return the server on ``host``, or None if the connection to it failed."""
        try:
            connection = SqlConnection(self._context, host, _CONNECT_TIMEOUT_S)
            self._context.spend(0.5)
            connection.execute("SELECT 1")
        except DriverError:
            return None
        return self._context.world.servers[self._context.hosts[host]]

    def _rewind(self, target: VirtualServer, host: str) -> int:
        source = self._copy_source(host)
        if source is None or source.in_recovery or target.process.is_alive:
            return 1
        if not target.control_state.startswith("shut down"):
            target.recover_alone()
        has_diverged = target.lsn > target.branch.shared_with(source.branch)
        if has_diverged and target.branch.timeline != source.branch.timeline:
            target.copy_from(source)
            self._context.world.note(target.name, f"rewound to follow {source.name}")
        return 0


def install(sandbox: Sandbox, context: Context, programs: ServerPrograms) -> None:
    """Replace Patroni's access to files and subprocesses."""
    call = context.checked(programs.call)

    class CancellableSubprocess:
        is_cancelled = False

        def __init__(self, _is_stopping: object = None) -> None:
            pass

        def call(
            self, argv: Sequence[str], communicate: dict[str, bytes] | None = None, **_env: object
        ) -> int:
            if communicate is not None:
                communicate.update(stdout=b"", stderr=b"")
            return call(argv)

        def cancel(self, _kill: bool = False) -> None:
            self.is_cancelled = True

        def reset_is_cancelled(self) -> None:
            self.is_cancelled = False

    class PostmasterProcess(Postmaster):
        alive = staticmethod(Postmaster.is_running)

        @staticmethod
        def from_pidfile(*_paths: str) -> Postmaster | None:
            return PostmasterProcess(context) if context.server.process.is_alive else None

        @staticmethod
        def start(*_arguments: object) -> Postmaster:
            context.spend(_POSTMASTER_SPAWN_S)
            if not context.server.process.is_alive:
                context.server.start()
            return PostmasterProcess(context)

    def remove_data(_directory: str) -> None:
        context.server.has_data = False

    paths = stand_in(
        join=posixpath.join,
        basename=posixpath.basename,
        isfile=lambda path: context.server.has_data and path.endswith(("PG_VERSION", "pg_control")),
        isdir=lambda _path: context.server.has_data,
        exists=lambda path: context.server.has_data and path.endswith("data"),
        islink=lambda _path: False,
    )
    bootstrap = stand_in(running_custom_bootstrap=False, clone=context.checked(programs.clone))
    sandbox.modules |= {
        "os": stand_in(name="posix", environ={}, devnull="null", path=paths, listdir=lambda _path: []),
        "psutil": stand_in(TimeoutExpired=TimeoutError, AccessDenied=PermissionError, Process=Postmaster),
        "shutil": stand_in(rmtree=remove_data),
        "subprocess": stand_in(
            call=call,
            check_output=context.checked(programs.output),
            Popen=context.checked(programs.waldump),
            PIPE=subprocess.PIPE,
            STDOUT=subprocess.STDOUT,
        ),
        "patroni.postgresql.postmaster": stand_in(PostmasterProcess=PostmasterProcess),
        "patroni.postgresql.cancellable": stand_in(CancellableSubprocess=CancellableSubprocess),
        "patroni.postgresql.bootstrap": stand_in(Bootstrap=lambda _postgresql: bootstrap),
    }
