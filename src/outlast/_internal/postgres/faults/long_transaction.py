"""Fault: a transaction that stays open. It holds back the xmin horizon, so VACUUM cannot remove newer dead rows."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, StalledError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.faults.servers import leave_running
from outlast._internal.postgres.faults.sql_fault import SqlFault, rows
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.results.history.history import Ending

_HOLDER: Final = """
SELECT pid, backend_xid IS NOT NULL AND backend_xmin IS NOT NULL FROM pg_stat_activity WHERE application_name = %s
"""
_END: Final = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = %s"
_END_TIMEOUT_S: Final = 2.0


class LongTransaction(SqlFault):
    """Holds open a transaction that has a transaction ID and a snapshot."""

    name = "long_transaction"
    probe_s = 1.0
    about = "hold a transaction open, which prevents VACUUM from removing dead rows"
    hold = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT txid_current(); SELECT pg_sleep(86400)"
    scope = Scope.PRIMARY

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose an application_name that identifies the session."""
        return Injection(self.name, targets, params, {"application": f"fault:{rng.getrandbits(32):08x}"})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            # A lab with sealed hosts runs the user's deployment files, so only the cluster object knows how to log in
            # to the server.
            if isinstance(cluster, HasSealedHosts):
                session = str(injection.details["application"])
                await leave_running(cluster, target, session, self.hold, cluster.spec.database)
                continue
            host = cluster.lab.hosts[target]
            where = (
                f"host=127.0.0.1 dbname={cluster.spec.database} user={SUPERUSER}"
                f" application_name={injection.details['application']}"
            )
            await host.spawn(
                Program(
                    "psql",
                    [
                        postgres_of(cluster.spec).program("psql"),
                        "-X",
                        where,
                        "-c",
                        self.hold,
                    ],
                    "log/fault.log",
                    env={"PGPASSFILE": str(host.folder / PASSFILE)},
                )
            )

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the transaction has a transaction ID and a snapshot."""
        for target in injection.targets:
            holders = await rows(cluster, target, _HOLDER, (str(injection.details["application"]),))
            if not any(holds for _pid, holds in holders):
                return Effect(False, f"{target}: the transaction is not open")
        return Effect(True, f"a transaction is open on {', '.join(injection.targets)}")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the server ended the transaction, because of a timeout, a recovery conflict or a restart."""
        effect = await self.effective(cluster, injection)
        return End(Ending.RECOVERED, effect.words) if effect.bit is False else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Terminate the session. If the server is down, the session has already ended."""
        for target in injection.targets:
            try:
                await _terminate(cluster, target, str(injection.details["application"]))
            except HostError:
                host = cluster.lab.hosts[target]
                holders = (
                    cluster.command_names("postgres") if isinstance(cluster, HasSealedHosts) else ("psql",)
                )
                if host.is_on and any(process.name in holders for process in await host.processes()):
                    raise


async def _terminate(cluster: Cluster, node: str, application: str) -> None:
    """Terminate a session, and wait briefly for it to end, which PostgreSQL 13 cannot do itself."""

    async def unmet() -> str:
        return "it is still open" if await rows(cluster, node, _END, (application,)) else ""

    with contextlib.suppress(StalledError):  # A stalled backend acts on the signal when it resumes.
        await wait_for(unmet, _END_TIMEOUT_S, f"the session {application} on {node} to end")


FAULTS: Final[tuple[Fault, ...]] = (LongTransaction(),)
