"""Fault: fills all of a server's connection slots with clients that connect and never authenticate."""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, Fault, Injection
from outlast._internal.drill.faults.process.agent_fault import AgentFault
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts
from outlast._internal.postgres.faults.servers import OnServers
from outlast._internal.postgres.faults.sql_fault import one_row, rows

_REFUSALS: Final = ("too many clients", "remaining connection slots are reserved", "timeout", "timed out")


class ConnectionsExhausted(OnServers, AgentFault):
    """Opens as many connections as the server allows. Existing sessions continue, but new clients are rejected.

    Even the cluster manager's new connections are rejected, because a connection takes a slot before the server has
    authenticated it.
    """

    name = "connections_exhausted"
    module = "outlast._internal.postgres.faults.host_agents"
    about = "use up all connection slots on a server, so that new clients are rejected"
    scope = Scope.SERVERS

    def words(self, params: Mapping[str, JSON]) -> list[str]:
        """Return the agent's arguments: the addresses, the port, the number of connections and the login."""
        return [
            "hold_connections",
            str(params.get("addresses", "127.0.0.1")),
            str(params.get("port", 5432)),
            str(params["slots"]),
            str(params.get("user", "outlast")),
            str(params.get("database", "postgres")),
        ]

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Start the agent that holds the connections on each target.

        If the hosts run their own services (``HasSealedHosts``), Outlast did not configure the server. It may use
        any port, may ask for a password on only one of its addresses, and may admit only the application's role.
        The agent then gets the server's port, both the loopback and the host's address, and the application's role
        and database.
        """
        for target in injection.targets:
            params = dict(injection.params)
            if isinstance(cluster, HasSealedHosts):
                (params["port"],) = await one_row(cluster, target, "SHOW port")
                params["addresses"] = f"127.0.0.1,{cluster.lab.hosts[target].address}"
                params |= {"user": cluster.spec.user, "database": cluster.spec.database}
            await super().act(cluster, replace(injection, targets=(target,), params=params))

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Read ``max_connections`` from the targets, and choose a name for the agent process."""
        slots = 0
        for target in targets:
            (most,) = await one_row(cluster, target, "SELECT current_setting('max_connections')::int")
            slots = max(slots, most)
        details: dict[str, JSON] = {"agent": f"fault:conn{rng.getrandbits(16):04x}"}
        return Injection(self.name, targets, {**params, "slots": slots}, details)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that each target rejects a new connection."""
        refusals = []
        for target in injection.targets:
            try:
                await rows(cluster, target, "SELECT 1", timeout_s=1.0)
            except HostError as error:
                if not any(refusal in error.message for refusal in _REFUSALS):
                    return Effect(None, error.message)
                refusals.append(error.message.splitlines()[0])
            else:
                return Effect(False, f"{target} still accepts new connections")
        return Effect(True, "; ".join(refusals))


FAULTS: Final[tuple[Fault, ...]] = (ConnectionsExhausted(),)
