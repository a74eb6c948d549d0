"""One member of a repmgr cluster: its server, its repmgrd, and the ``repmgr`` commands that run on its host."""

from __future__ import annotations

import contextlib
import signal
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast._internal.systems.repmgr.settings import CONF, DATABASE, ELECTION_S, FENCED, HOME, conninfo
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import ClusterError, Program, exclusive_lock, wait_for

DAEMON: Final = "repmgrd"
DAEMON_LOG: Final = "log/repmgrd.log"
COMMAND_LOG: Final = "log/repmgr.log"
START_TIMEOUT_S: Final = 60.0
COMMAND_TIMEOUT_S: Final = 300.0
"""The timeout of a repmgr command, in seconds. It is long enough to clone the database of a lab."""


@dataclass(frozen=True, slots=True)
class RepmgrMember:
    """A server that repmgr manages. Its methods raise ClusterError, with the output, if a command fails."""

    server: pg.PostgresServer

    @property
    def fence_mark(self) -> Path:
        """The path of the file that marks this member as a former primary, kept stopped until it can rejoin."""
        return self.server.host.folder / FENCED

    def locked(self) -> AbstractAsyncContextManager[None]:
        """Return the lock that guards starting or rebuilding this member.

        Two callers may try that at the same time: the code that heals a fault, and Outlast's simulation of a human
        operator.
        """
        host = self.server.host
        return exclusive_lock(
            host.folder / "rebuild.lock", COMMAND_TIMEOUT_S, f"{host.name} is being rebuilt"
        )

    async def run(self, *arguments: str) -> None:
        """Run ``repmgr ARGUMENTS`` on the host, and append its output to the command log."""
        host = self.server.host
        command = f"repmgr {' '.join(arguments[:2])}"
        try:
            done = await host.run(await self._program("repmgr", *arguments), timeout_s=COMMAND_TIMEOUT_S)
        except TimeoutError as error:
            raise ClusterError(f"{command}: {error}") from error
        with (host.folder / COMMAND_LOG).open("a") as log:
            log.write(f"$ {command}\n{done.stdout}{done.stderr}")
        if done.code != 0:
            reason = "\n".join(done.stderr.strip().splitlines()[-4:])
            raise ClusterError(f"{command} failed on {host.name}: {reason}")

    async def with_tool_settings(self, command: Program) -> Program:
        """Return a user's repmgr command with the member's configuration, and as postgres: repmgr refuses root."""
        tool, *arguments = command.argv
        program = await self._program("repmgr", *arguments)
        if tool == "repmgr":
            tool = program.argv[0]
        return replace(command, argv=[tool, *program.argv[1:]], uid=program.uid)

    async def start_server(self) -> None:
        """Start the server in the role that its data directory has, unless it is already running."""
        if not await self.server.pids():
            await self.server.start(START_TIMEOUT_S)
        self.fence_mark.unlink(missing_ok=True)

    async def start_daemon(self) -> None:
        """Start repmgrd, unless it is already running."""
        if not await self.daemon_pids():
            process = await self._program(DAEMON, "--daemonize=false", "--no-pid-file")
            await self.server.host.spawn(process)

    async def daemon_pids(self) -> list[int]:
        """Return the pids of repmgrd in the host's namespace, or [] if it is not running."""
        running = await self.server.host.processes()
        return [process.pid for process in running if process.name == DAEMON and process.state != "Z"]

    async def stop(self, mode: str = "fast") -> None:
        """Kill repmgrd, then stop the server with the given pg_ctl shutdown mode."""

        async def runs() -> str:
            return "the process is still running" if await self.daemon_pids() else ""

        if pids := await self.daemon_pids():
            # SIGKILL, because after SIGTERM repmgrd may keep waiting for its primary
            await self.server.host.signal(signal.SIGKILL, pids=pids)
            await wait_for(runs, START_TIMEOUT_S, f"{DAEMON} on {self.server.host.name} to exit")
        if await self.server.pids():
            await self.server.stop(START_TIMEOUT_S, mode)

    async def rejoin(self, primary: str) -> bool:
        """Make this member a standby of the server at the address ``primary``.

        Try pg_rewind first, and clone the primary if that fails. Return True if the member had to be cloned.
        """
        # A fast shutdown would release the commits that wait for a standby, and so acknowledge unreplicated commits.
        await self.stop("immediate")
        (self.server.data / "postmaster.pid").unlink(missing_ok=True)
        await self._wait_until_registered(primary)
        # Before PostgreSQL 16, pg_rewind sees a promotion only after the next checkpoint.
        await self.server.ask(primary, "CHECKPOINT", START_TIMEOUT_S)
        try:
            await self.run("node", "rejoin", "-d", conninfo(primary), "--force-rewind")
        except ClusterError:
            await self.clone(primary)
            return True
        self.fence_mark.unlink(missing_ok=True)
        return False

    async def _wait_until_registered(self, primary: str) -> None:
        """Wait until ``repmgr.nodes`` lists the new primary.

        A promoted server accepts writes before repmgr records the promotion. Until then, a rejoin would look
        for the old primary.
        """
        query = "SELECT conninfo FROM repmgr.nodes WHERE type = 'primary' AND active"

        async def unmet() -> str:
            registered = await self.server.ask(primary, query, START_TIMEOUT_S, database=DATABASE)
            # Compare only the host, because the user may have set the other options.
            return "" if f"host={primary}" in registered.split() else "it is not registered as the primary"

        # ignore a timeout: if the promotion was never recorded, the rejoin reports the error
        with contextlib.suppress(ClusterError):
            await wait_for(unmet, ELECTION_S, f"{primary} to be registered as the primary")

    async def clone(self, primary: str) -> None:
        """Replace the data with a clone of the server at the address ``primary``, then start and register it."""
        await self.stop("immediate")
        await self.run("standby", "clone", "-d", conninfo(primary), "--force", "--fast-checkpoint")
        await self.start_server()
        await self.run("standby", "register", "--force", "--wait-sync")

    async def _program(self, name: str, *arguments: str) -> Program:
        """Return a repmgr program that is ready to run.

        This first recreates the symlink from ``HOME`` to the host's directory, because a reboot removes that link.
        """
        host = self.server.host
        link = Program("ln", ["ln", "-sfn", str(host.folder), HOME], COMMAND_LOG)
        await host.run(link, timeout_s=START_TIMEOUT_S)
        argv = [self.server.install.program(name), "-f", f"{HOME}/{CONF}", *arguments]
        return Program(name, argv, DAEMON_LOG, {"PGPASSFILE": str(self.server.passfile)}, pg.POSTGRES_UID)
