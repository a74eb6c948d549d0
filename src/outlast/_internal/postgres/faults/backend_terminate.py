"""Fault: terminates client backends with pg_terminate_backend, as an administrator might."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import Effect, Fault, Injection, pids_of
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.postgres.faults.sql_fault import SqlFault, rows

# Superuser connections are excluded, because the cluster manager and Outlast use them.
_CLIENTS: Final = """
SELECT a.pid FROM pg_stat_activity a JOIN pg_roles r ON r.rolname = a.usename
WHERE a.backend_type = 'client backend' AND NOT r.rolsuper ORDER BY a.pid
"""
# On an attached cluster, only the current database's sessions are terminated. The workload may have logged in as
# a superuser there, so its sessions are also matched by application_name.
_ATTACHED_CLIENTS: Final = """
SELECT a.pid FROM pg_stat_activity a JOIN pg_roles r ON r.rolname = a.usename
WHERE a.backend_type = 'client backend' AND a.datname = current_database() AND a.application_name <> 'outlast'
AND (NOT r.rolsuper OR a.application_name = %s) ORDER BY a.pid
"""


class BackendTerminate(SqlFault):
    """Terminates a server's client backends. The fault has taken effect when all of those backends have exited."""

    name = "backend_terminate"
    about = "terminate all client backends on a server"
    lasts = False

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the pids of the client backends."""
        pids: dict[str, JSON] = {}
        for target in targets:
            if isinstance(cluster, ConfinesLoad):
                clients = await rows(cluster, target, _ATTACHED_CLIENTS, (cluster.spec.user,))
            else:
                clients = await rows(cluster, target, _CLIENTS)
            pids[target] = [pid for (pid,) in clients]
        return Injection(self.name, targets, params, {"pids": pids})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            pids = pids_of(injection, "pids", target)
            await rows(
                cluster, target, "SELECT pg_terminate_backend(pid) FROM unnest(%s::int[]) pid", (pids,)
            )

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        count = 0
        for target in injection.targets:
            pids = pids_of(injection, "pids", target)
            alive = {pid for (pid,) in await rows(cluster, target, "SELECT pid FROM pg_stat_activity")}
            if not pids or alive.intersection(pids):
                evidence = (
                    f"{len(alive.intersection(pids))} of {len(pids)} backends are still running"
                    if pids
                    else "no client was connected"
                )
                return Effect(False, f"{target}: {evidence}")
            count += len(pids)
        return Effect(True, f"{plural(count, 'backend')} terminated")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing, because clients reconnect by themselves."""


FAULTS: Final[tuple[Fault, ...]] = (BackendTerminate(),)
