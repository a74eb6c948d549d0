"""Controls the Pgpool-II process on a host: starts and stops it, rotates its log, and removes a backend.

A reload can add backends, but removing one or changing its address requires a restart.

Source: Pgpool-II manual, "Backend Connection Settings".
"""

from __future__ import annotations

import contextlib
import signal
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.files import last_lines
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers import server
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.systems.pgpool import agent_protocol, settings
from outlast._internal.systems.pgpool.command import STATUS
from outlast._internal.systems.pgpool.pcp import Pcp, PcpError

PROCESS: Final = "pgpool"
READY_TIMEOUT_S: Final = 30.0
STOP_TIMEOUT_S: Final = 10.0
_LEFTOVERS: Final = (
    "pgpool.pid",
    f".s.PGSQL.{settings.MAIN_PORT}",
    f".s.PGSQL.{settings.PCP_PORT}",
    f".s.PGPOOLWD_CMD.{settings.WATCHDOG_PORT}",
)


class BalancerProcess:
    """The Pgpool-II instance on a host, whether or not it is running. ``program`` is the path of ``pgpool``."""

    def __init__(self, host: Host, program: str) -> None:
        self._program = program
        self._host = host

    async def pids(self) -> list[int]:
        """Return the PIDs of Pgpool-II's processes, the main process first, or [] if it is not running."""
        running = [
            process
            for process in await self._host.processes()
            if process.name == PROCESS and process.state != "Z"
        ]
        known = {process.pid for process in running}
        return [
            process.pid
            for process in sorted(running, key=lambda process: (process.parent in known, process.pid))
        ]

    async def pcp_listener(self) -> int | None:
        """Return the PID of the process that accepts PCP (Pgpool-II's admin protocol) connections, or None.

        Call this only on the host that runs this Pgpool-II, because the method reads /proc.
        """
        # Take the first match. A newly forked worker has the listener's process title for a moment, but the worker
        # comes later in the list.
        return next((pid for pid in await self.pids() if b"PCP: wait for connection" in _title(pid)), None)

    async def start(self, conf: str = settings.CONF) -> None:
        """Start Pgpool-II with the configuration file ``conf``, and wait until it has found a primary.

        Do nothing if it is already running. Raises ClusterError if it does not start.
        """
        host = self._host
        if await self.pids():
            return
        left = [f"{server.SOCKET_DIR}/{name}" for name in _LEFTOVERS]
        await host.run(Program("rm", ["rm", "-f", *left], settings.LOG), timeout_s=10.0)
        argv = [self._program, "-n"]
        for option, name in (("-f", conf), ("-F", settings.PCP_CONF), ("-a", settings.HBA)):
            argv += [option, str(host.folder / name)]
        await host.spawn(Program(PROCESS, argv, settings.LOG, uid=POSTGRES_UID))

        async def unmet() -> str:
            if not await self.pids():
                raise ClusterError(f"Pgpool-II on {host.name} has exited")
            try:
                nodes = await Pcp(host).nodes()
            except PcpError as error:
                return error.message
            return (
                "" if any(node.role == "primary" for node in nodes) else "Pgpool-II has not found a primary"
            )

        try:
            await wait_for(unmet, READY_TIMEOUT_S, f"Pgpool-II on {host.name} to accept connections")
        except ClusterError as error:
            raise ClusterError(f"{error.message}\n{last_lines(host.folder / settings.LOG)}") from error

    async def stop(self) -> None:
        """Shut Pgpool-II down, which disconnects its clients. Kill any processes that do not exit in time."""
        if pids := await self.pids():
            await self._host.signal(signal.SIGINT, pids=pids[:1])

        async def unmet() -> str:
            return f"processes still running: {len(left)}" if (left := await self.pids()) else ""

        try:
            await wait_for(unmet, STOP_TIMEOUT_S, f"Pgpool-II on {self._host.name} to exit")
        except ClusterError:
            await self._host.signal(signal.SIGKILL, pids=await self.pids())
            await wait_for(unmet, STOP_TIMEOUT_S, f"Pgpool-II on {self._host.name} to exit")

    async def restart(self, *, watchdog: bool) -> None:
        """Restart Pgpool-II with its watchdog on or off. Raises ClusterError on failure."""
        await self.stop()
        await self.start(settings.CONF if watchdog else settings.ALONE_CONF)

    def has_peers(self) -> bool:
        """Return whether the cluster has other Pgpool-II instances."""
        return bool(agent_protocol.read_config(self._host.folder)["peers"])

    async def rotate_log(self) -> str:
        """Rotate the log without losing a line, and return the path to which the old log was renamed.

        The log collector reopens its file on SIGUSR1. Call this on the host that runs Pgpool-II. Raises
        ClusterError on failure.
        """
        collectors = [pid for pid in await self.pids() if b"PgpoolLogger" in _title(pid)]
        if not collectors:
            raise ClusterError("Pgpool-II's log collector is not running")
        log = self._host.folder / settings.LOG
        old = f"{settings.LOG}.{datetime.now(UTC):%Y%m%dT%H%M%S.%f}"
        log.rename(self._host.folder / old)
        await self._host.signal(signal.SIGUSR1, pids=collectors)

        async def unmet() -> str:
            return "" if log.exists() else f"{settings.LOG} does not exist"

        try:
            await wait_for(unmet, STOP_TIMEOUT_S, "Pgpool-II to open a new log file")
        except ClusterError:  # Pgpool-II is configured to log to another file
            (self._host.folder / old).rename(log)
            raise
        return old

    def awaits_life_check(self) -> bool:
        """Return whether the watchdog has started, but its life check, which detects lost peers, has not.

        The life check starts up to ten times ``wd_interval`` after the watchdog has heard from every peer. Only the
        log shows this, so the cost is O(size of the log).
        """
        with contextlib.suppress(FileNotFoundError):
            log = (self._host.folder / settings.LOG).read_bytes()
            return log.rfind(b"waiting for watchdog to initialize") > log.rfind(
                b"watchdog: lifecheck started"
            )
        return False

    def forget(self, number: int) -> None:
        """Remove a backend from the status file of a stopped Pgpool-II. Later backends' numbers decrease by one."""
        path = self._host.folder / STATUS
        if path.exists():
            lines = path.read_text().splitlines()
            path.write_text("".join(f"{line}\n" for at, line in enumerate(lines) if at != number))


def _title(pid: int) -> bytes:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""  # the process has exited in the meantime
