"""Pgpool-II's process on its host: started, ended, and made to forget a backend.

A reload takes in new backends, but none that it has goes or changes before a restart. Source: Pgpool-II manual,
"Backend Connection Settings".
"""

from __future__ import annotations

import signal
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.errors import ClusterError
from outlast.hosts.base import Host, Program
from outlast.systems.builds import program_of
from outlast.systems.pgpool import settings
from outlast.systems.pgpool.pcp import Pcp, PcpError
from outlast.systems.postgres import server
from outlast.systems.postgres.seed import POSTGRES_UID
from outlast.systems.wait import wait_for

PROCESS: Final = "pgpool"
READY_TIMEOUT_S: Final = 30.0
STOP_TIMEOUT_S: Final = 10.0
STATUS: Final = "pgpool_status"
"""Where it keeps, a line a backend, whether that was up, for its next start."""


class BalancerProcess:
    """The Pgpool-II that runs, or is to run, on a host."""

    def __init__(self, host: Host, spec: ClusterSpec) -> None:
        self._spec = spec
        self._host = host

    async def pids(self) -> list[int]:
        """Return its processes, the one that all others belong to first; [] when it does not run."""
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

    async def start(self) -> None:
        """Start it where it does not run, and wait until it knows its backends. Raises ClusterError."""
        host = self._host
        if await self.pids():
            return
        left = [f"{server.SOCKET_DIR}/{name}" for name in ("pgpool.pid", ".s.PGSQL.9999", ".s.PGSQL.9898")]
        await host.run(Program("rm", ["rm", "-f", *left], settings.LOG), timeout_s=10.0)
        argv = [program_of(self._spec, PROCESS), "-n"]
        for option, name in (("-f", settings.CONF), ("-F", settings.PCP_CONF), ("-a", settings.HBA)):
            argv += [option, str(host.folder / name)]
        await host.spawn(Program(PROCESS, argv, settings.LOG, uid=POSTGRES_UID))

        async def unmet() -> str:
            if not await self.pids():
                return "it has ended"
            try:
                nodes = await Pcp(host).nodes()
            except PcpError as error:
                return error.message
            return "" if any(node.role == "primary" for node in nodes) else "it knows no primary"

        try:
            await wait_for(unmet, READY_TIMEOUT_S, f"Pgpool-II on {host.name} to serve")
        except ClusterError as error:
            raise ClusterError(f"{error.message}\n{server.last_lines(host.folder / settings.LOG)}") from error

    async def stop(self) -> None:
        """End it, and its clients' sessions, in order; kill what has not ended in time."""
        if pids := await self.pids():
            await self._host.signal(signal.SIGINT, pids=pids[:1])

        async def unmet() -> str:
            return f"{len(left)} processes run" if (left := await self.pids()) else ""

        try:
            await wait_for(unmet, STOP_TIMEOUT_S, f"Pgpool-II on {self._host.name} to end")
        except ClusterError:
            await self._host.signal(signal.SIGKILL, pids=await self.pids())
            await wait_for(unmet, STOP_TIMEOUT_S, f"Pgpool-II on {self._host.name} to end")

    def forget(self, number: int) -> None:
        """Take a backend out of what a stopped Pgpool-II remembers; the later ones move up by one."""
        path = self._host.folder / STATUS
        if path.exists():
            lines = path.read_text().splitlines()
            path.write_text("".join(f"{line}\n" for at, line in enumerate(lines) if at != number))
