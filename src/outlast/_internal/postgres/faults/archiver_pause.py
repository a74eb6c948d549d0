"""Fault: the archiver hangs, as it does when archive_command waits for storage that does not respond."""

from __future__ import annotations

import random
import re
import signal
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Fault, Injection
from outlast._internal.drill.faults.process.process_signal import ProcessSignal
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts
from outlast._internal.postgres.failures.circumstances import archives
from outlast._internal.postgres.faults.servers import OnServers, host_pids
from outlast._internal.postgres.faults.sql_fault import rows
from outlast._internal.postgres.servers.settings import server_parameters

_ARCHIVER: Final = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'"
_TITLE: Final = re.compile(r": archiver\s*($|archiving |last was |failed on )")


class ArchiverPause(OnServers, ProcessSignal):
    """Suspends the archiver process, whatever its archive_command is.

    The server then retains its WAL, and cannot finish a clean shutdown.
    """

    params = ()
    scope = Scope.PRIMARY

    def __init__(self) -> None:
        super().__init__("archiver_pause", "suspend the WAL archiver, as if the archive hung", signal.SIGSTOP)

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require WAL archiving. In a lab made from the user's own files, the check is deferred to ``prepare``.

        In such a lab, only the running server shows whether it has an archiver.
        """
        if reason := super().unavailable_reason(cluster) or ProcessSignal.unavailable_reason(self, cluster):
            return reason
        if isinstance(cluster, HasSealedHosts) or archives(cluster.spec, server_parameters(cluster.spec)):
            return None
        return "the lab has no WAL archive; use --set backup=on"

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Find the archiver. Raises HostError if the server has none."""
        pids: dict[str, JSON] = {}
        for target in targets:
            archivers = await _archiver_pids(cluster, target)
            if not archivers:
                raise HostError(f"{target} runs no archiver", hint="set archive_mode to on")
            pids[target] = list(archivers)
        return Injection(self.name, targets, {"process": "archiver"}, {"pids": pids})


async def _archiver_pids(cluster: Cluster, node: str) -> list[int]:
    """Return the pids, on the node's host, of the server's archiver."""
    if listed := await rows(cluster, node, _ARCHIVER):
        return await host_pids(cluster, node, [pid for (pid,) in listed])
    # pg_stat_activity lists the archiver only from PostgreSQL 14.
    return [
        process.pid for process in await cluster.lab.hosts[node].processes() if _TITLE.search(process.title)
    ]


FAULTS: Final[tuple[Fault, ...]] = (ArchiverPause(),)
