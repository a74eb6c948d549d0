"""The machines of an attached cluster during one command: their agents, and the facts that the agents report."""

from __future__ import annotations

import asyncio
import contextlib
import shlex
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast.errors import HostError
from outlast.hosts.attached import remote_agent
from outlast.hosts.attached.transport import ANSWER_TIMEOUT_S, CarriedAgent, MachineAccess
from outlast.hosts.attached.tunnel import Tunnel
from outlast.plugins.attached.identity import ServerIdentity
from outlast.plugins.attached.spec import LOCAL, AttachedSpec
from outlast.plugins.postgres.servers.dsn import TCP_USER_TIMEOUT_MS, per_host
from outlast.plugins.postgres.servers.remote_probe import is_local, one_line
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT
from outlast.plugins.postgres.servers.views import fetch_within
from outlast.systems.base import HasServers
from outlast.timeout_scaling import scaled

HERE: Final = "this machine"
"""The machine on which hooks run. It has an agent too, so that hooks are undone if Outlast is killed."""

_BACKEND: Final = """
SELECT pg_backend_pid(), inet_client_port(), host(inet_server_addr()), current_setting('port')::int
"""


@dataclass(frozen=True, slots=True)
class MachineFacts:
    """Facts about a node's machine.

    ``address`` and ``port`` are where the node's peers reach its server. The fields after them come from
    ``remote_agent.capabilities``.
    """

    data_directory: str
    address: str
    port: int
    net_admin: bool
    network: str
    ssh_ports: list[int]


class Machines:
    """The agents on the nodes' machines.

    Attributes:
        problems: For each machine that cannot be used, the reason.
        recovered: The faults that earlier agents left behind, and that have now been undone.
    """

    def __init__(self, attached: AttachedSpec, folder: Path, servers: HasServers) -> None:
        self._attached = attached
        self._servers = servers
        self._agents: dict[str, CarriedAgent] = {}
        self.access = {
            node.name: MachineAccess(node.via, attached.python, attached.sudo, attached.ssh_options)
            for node in attached.nodes
            if node.via
        }
        self.access[HERE] = MachineAccess((), sys.executable, journal_folders=(str(folder),))
        self._starting = {name: asyncio.Lock() for name in self.access}
        self.tunnels: dict[int, Tunnel] = {}
        """The tunnels to the client machines, by their index in ``client_machines``."""
        self._facts: dict[str, MachineFacts] = {}
        self.problems: dict[str, str] = {}
        self.recovered: list[str] = []
        self.in_force: set[str] = set()
        self.broken: list[str] = []
        """The targets of the faults that are not healed yet, for the quorum guard."""

    async def open(self, *, recover: bool) -> None:
        """Start all agents. Failures are recorded in ``problems``.

        Args:
            recover: Whether the agents undo the faults that killed agents left behind.
        """

        async def enter(name: str) -> None:
            try:
                agent = await self.agent(name)
                if recover and await agent.ask("recover", self._attached.command_timeout_s):
                    self.recovered.append(f"a fault on {name}")
                if name != HERE:
                    with contextlib.suppress(psycopg.Error, OSError):  # retried when its server is needed
                        await self._identify(name)
            except HostError as error:
                self.problems[name] = error.message

        await enter(HERE)  # first, because its recovery may power a machine on again
        await asyncio.gather(*(enter(name) for name in self.access if name != HERE))

    async def close(self) -> None:
        """Stop all agents and tunnels. Each agent undoes its faults that are still active."""
        agents, self._agents = self._agents, {}
        tunnels, self.tunnels = self.tunnels, {}
        await asyncio.gather(
            *(agent.close() for agent in agents.values()), *(tunnel.close() for tunnel in tunnels.values())
        )

    async def client_dsns(self, dsn: str) -> list[str]:
        """Return a connection string for each client machine that routes through that machine. Raises HostError.

        Only ``hostaddr`` differs, so certificates and password files are still matched against the host name.
        """
        attached, dsns = self._attached, []
        given = {key: str(value) for key, value in conninfo_to_dict(dsn).items()}
        timeout_ms = int(given.get("tcp_user_timeout", 0)) or TCP_USER_TIMEOUT_MS
        for place, via in enumerate(attached.client_machines or (LOCAL,)):
            if via == LOCAL:
                dsns.append(dsn)
                continue
            if place not in self.tunnels:
                access = MachineAccess(
                    via, attached.python, ssh_options=attached.ssh_options, privileged=False
                )
                self.tunnels[place] = await Tunnel.open(
                    via if isinstance(via, str) else shlex.join(via), access
                )
            addresses = [
                await self.tunnels[place].forward(
                    host.get("hostaddr") or host.get("host", "localhost"),
                    int(host.get("port", POSTGRES_PORT)),
                    timeout_ms,
                )
                for host in per_host(given)
            ]
            dsns.append(make_conninfo(dsn, hostaddr=",".join(addresses)))
        return dsns

    async def agent(self, name: str) -> CarriedAgent:
        """Return a machine's agent, starting a new one if the connection was lost. Raises HostError."""
        async with self._starting[name]:
            if name in self._agents and not self._agents[name].is_connected:
                await self._agents.pop(name).close()
                self._facts.pop(name, None)
            if name not in self._agents:
                self._agents[name] = await CarriedAgent.start(name, self.access[name])
            return self._agents[name]

    async def facts(self, node: str) -> MachineFacts:
        """Return what is known of a node's machine. Raises HostError."""
        await self.agent(node)
        try:
            return self._facts.get(node) or await self._identify(node)
        except (psycopg.Error, OSError) as error:
            raise HostError(f"{node} is unreachable: {one_line(error)}") from error

    async def verify(self, servers: Mapping[str, ServerIdentity]) -> None:
        """Prove again that each server runs on the machine that its ``via`` leads to. Raises HostError."""
        for node in servers:
            self._facts.pop(node, None)
            await self.facts(node)

    async def place(self, node: str) -> tuple[str, int]:
        """Return the IPv4 address and the port at which a node's peers reach its server. Raises HostError."""
        facts = await self.facts(node)
        if is_local(facts.address) or ":" in facts.address:
            raise HostError(f"{node}: set `address` to the IPv4 address that its peers use to reach it")
        return facts.address, facts.port

    def lacks(self, *, filters: bool) -> str | None:
        """Return why faults cannot be injected on these machines, or None.

        Args:
            filters: Whether the fault needs to drop packets.
        """
        for node in self._attached.nodes:
            if not node.via:
                return f"Outlast has no access to the machine of {node.name}; set `via` for the node, or add a hook"
        if self.problems or not filters:
            return next(iter(self.problems.values()), None)
        networks = [
            remote_agent.capabilities()["network"],
            *(facts.network for facts in self._facts.values()),
        ]
        for name, facts in self._facts.items():
            if not facts.net_admin:
                return f"{name}: dropping packets requires CAP_NET_ADMIN; log in as root, or set `sudo: true`"
            if networks.count(facts.network) > 1:
                return f"{name} shares its network stack with another node, or with Outlast"
        return None

    async def _identify(self, name: str) -> MachineFacts:
        """Prove that ``via`` leads to the node's machine: the agent must find the backend of a new connection there."""
        agent, timeout_s = await self.agent(name), scaled(ANSWER_TIMEOUT_S)
        async with await self._servers.connect(name, timeout_s=scaled(2.0)) as connection:
            ((pid, client_port, address, port),) = await fetch_within(connection, _BACKEND, timeout_s)
            directory = await agent.ask(
                "data_directory", pid=pid, client_port=client_port, system_id=self._attached.system_id
            )
        if not directory:
            raise HostError(f"{name}: PostgreSQL is not running on the machine specified by `via`")
        address = self._attached.node(name).address or address or ""
        self._facts[name] = MachineFacts(directory, address, port, **await agent.ask("capabilities"))
        return self._facts[name]
