"""The status of a Pgpool-II cluster, and the startup of its servers, agents and balancers."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import timestamp
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.base import Host, Lab, Program
from outlast._internal.lab.interfaces import maintenance, operator_log
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, Role, RouteView
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.programs import program
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers import server
from outlast._internal.postgres.servers.dsn import multi_host_dsn
from outlast._internal.postgres.servers.route_health import answers_query
from outlast._internal.postgres.servers.server_group import POSTGRES
from outlast._internal.systems.pgpool import agent, agent_protocol, command, settings
from outlast._internal.systems.pgpool.attachment import attached_nodes
from outlast._internal.systems.pgpool.balancer import PROCESS
from outlast._internal.systems.pgpool.balancers import Balancers
from outlast._internal.systems.pgpool.pcp import NodeInfo, with_pcp_login
from outlast._internal.systems.pgpool.rest import program as rest
from outlast._internal.systems.pgpool.section import PGPOOL
from outlast._internal.systems.streaming import settings as servers
from outlast._internal.systems.streaming.replication import START_TIMEOUT_S, ReplicationCluster

ATTACH_TIMEOUT_S: Final = 30.0
NODE_AGENT: Final = "outlast._internal.systems.pgpool.agent"
BALANCER_AGENT: Final = "outlast._internal.systems.pgpool.balancer_agent"


class BalancedServers(ReplicationCluster):
    """PostgreSQL servers behind one or more Pgpool-II instances (balancers), which trigger failovers.

    Each balancer keeps a copy of the leadership record, a file in which Outlast names the current primary and its
    synchronous standbys.
    """

    config_file_patterns = (
        *ReplicationCluster.config_file_patterns,
        settings.CONF,
        settings.HBA,
        settings.COMMAND,
        "pgpool_node_id",
    )

    def __init__(self, lab: Lab, spec: ClusterSpec, credentials: Credentials) -> None:
        self.balancers = Balancers(lab, spec)
        super().__init__(lab, spec, credentials, *(host.folder for host in self.balancers.hosts))
        self.model = settings.outage_model(spec)

    def number(self, node: str) -> int:
        """Return the number by which Pgpool-II identifies a node, as in ``backend_hostname0``."""
        return settings.node_ids(self.spec)[node]

    async def with_tool_settings(self, host: Host, command: Program) -> Program:
        """Let the pcp_* tools on a balancer's host log in to its Pgpool-II."""
        return with_pcp_login(host, command) if host.name in self.balancers.names else command

    # Status

    async def view(self) -> ClusterView:
        """Probe all nodes and balancers, and return the state of the cluster."""
        names = self.balancers.names
        ways = list(dict.fromkeys((*names, self.balancers.entrance)))
        view, looks, answers = await asyncio.gather(
            super().view(), self.balancers.look(), asyncio.gather(*map(self._serves, ways))
        )
        serves = dict(zip(ways, answers, strict=True))
        by_address = {backend.address: backend.status for backend in looks[0].backends or ()}
        nodes = [replace(node, assigned_state=by_address.get(node.address)) for node in view.nodes]
        balancers = [
            NodeView(
                look.name,
                Role.BALANCER,
                self.lab.hosts[look.name].address,
                settings.MAIN_PORT,
                self.published(look.name),
                "rejecting clients" if look.state == "running" and not serves[look.name] else look.state,
                look.backends is not None and serves[look.name],
            )
            for look in sorted(looks, key=lambda look: names.index(look.name))
        ]
        lacks = (
            view.missing,
            *(self._balancing(look.name, nodes, view.primary, look.backends) for look in looks),
            self.balancers.watchdog_missing(looks),
            *(f"{way} is not responding to client queries" for way in ways if not serves[way]),
        )
        missing = next(filter(None, lacks), "")
        return ClusterView(not missing, view.primary, (*nodes, *balancers), missing)

    def attached_nodes(self) -> Mapping[str, bool]:
        """Return for each node whether Pgpool-II sends clients to it."""
        return attached_nodes(self.balancers.hosts, settings.node_ids(self.spec))

    async def _serves(self, way: str) -> bool:
        """Return whether a query through ``way``, which names a Pgpool-II host or the virtual IP, succeeds.

        Also return True if its port is not yet forwarded out of the lab, because no query can be tried then.
        """
        return self.published(way) is None or await answers_query(self, [(way, self.spec.database)])

    async def _backend(self, node: str) -> NodeInfo | None:
        backends = await self.balancers.backends() or ()
        return next((backend for backend in backends if backend.address == self.address(node)), None)

    def _balancing(
        self, balancer: str, nodes: list[NodeView], primary: str | None, backends: tuple[NodeInfo, ...] | None
    ) -> str:
        """Return why a Pgpool-II is unhealthy, or "" if it has every node attached and knows the right primary."""
        if backends is None:
            return f"{balancer} is not responding"
        statuses = {backend.address: backend.status for backend in backends}
        for node in nodes:
            if node.state != maintenance.STATE and statuses.get(node.address) not in ("up", "waiting"):
                return f"{balancer} reports {node.name} as {statuses.get(node.address)}"
        believed = [backend.address for backend in backends if backend.role == "primary"]
        if primary is not None and believed != [self.address(primary)]:
            return f"{balancer} considers {believed} the primary, but the primary is {primary}"
        return ""

    def routes(self) -> tuple[RouteView, ...]:
        """Return the connection details for writes and reads. They are equal, because Pgpool-II routes each query."""
        hosts = [(self.spec.virtual_address() or self.balancers.hosts[0].address, settings.MAIN_PORT)]
        return tuple(
            RouteView(
                f"{settings.SERVICE}-{role}",
                settings.SERVICE,
                multi_host_dsn(hosts, self.spec.database, self.spec.user, "any"),
                self.published(self.balancers.entrance),
            )
            for role in (Role.PRIMARY, Role.STANDBY)
        )

    def log_files(self, node: str) -> Mapping[str, Path]:
        """Return the logs of a node or of a balancer by name."""
        if node in self.balancers.names:
            logs = {"pgpool": settings.LOG, "failover": command.LOG, "rest": rest.LOG}
            logs |= {"agent": agent.LOG} if self._balancers_have_agents else {}
            return {name: self.lab.hosts[node].folder / path for name, path in logs.items()}
        folder = self.lab.hosts[node].folder
        return {"postgresql": server.log_file(folder), "agent": folder / agent.LOG}

    def say(self, message: str) -> None:
        """Append a timestamped message to the first balancer's failover log."""
        with (self.balancers.hosts[0].folder / command.LOG).open("a") as file:
            file.write(f"{timestamp()} {message}\n")

    # Processes

    @property
    def _balancers_have_agents(self) -> bool:
        return settings.uses_watchdog(self.spec) or settings.lease_s(self.spec) > 0

    def process_names(self, node: str) -> tuple[str, ...]:
        """Return the process names that ``process_ids`` accepts for a node or a balancer."""
        return (PROCESS, rest.PROCESS) if node in self.balancers.names else (POSTGRES,)

    async def start_node(self, node: str) -> None:
        """Start Pgpool-II on a balancer host, or Outlast's failover agent and PostgreSQL on a database node.

        PostgreSQL starts as the primary only if the leadership record, Outlast's note of the current primary, names
        this node. If the user set a custom ``failover_command``, the data directory determines the role instead.
        """
        if node in self.balancers.names:
            await self._start_balancer(self.lab.hosts[node])
            return
        if maintenance.must_stay_down(self.lab.hosts[node]):
            return
        await self.start_agent(node)
        if "failover_command" in PGPOOL.of(self.spec):
            # A custom failover command does not update Outlast's record of the current primary, so the server
            # starts in the role that its data directory has.
            if not await self.server_pids(node):
                await self.server_config(node).server.start(START_TIMEOUT_S)
            await self._attach_again(node)
            return
        async with self.leadership.held():
            record = self.leadership.read()
            if node == record.primary:
                await self.resume(node)
        if node != record.primary:
            # Do not hold the lock on the leadership record here, because the failover command needs it. Starting a
            # standby is safe without it.
            await self.bring_back(node)
            if await self._streams(node, record.primary):
                await self._wait_for_again(node)
        await self._attach_again(node)

    async def _wait_for_again(self, node: str) -> None:
        """Make a recovered node a synchronous standby again, as a human operator would.

        Nothing is done if the operator action ``sync_standbys`` is turned off for this lab.
        """
        if not operator_log.allows(self.lab.folder, "sync_standbys"):
            return
        before = self.leadership.read().waits_for
        await self.let_commits_wait_for(node)
        record = self.leadership.read()
        if node in record.waits_for and node not in before:
            detail = f"set the synchronous standbys to {', '.join(record.waits_for)}"
            operator_log.record(self.lab.folder, "sync_standbys", record.primary, detail)

    async def _attach_again(self, node: str) -> None:
        """Attach a node that Pgpool-II has detached, as a human operator would.

        Nothing is done if the operator action ``attach`` is currently not allowed for this node.
        """
        if operator_log.allows(self.lab.folder, "attach", node):
            await self._attach(node)

    async def _start_balancer(self, host: Host) -> None:
        process, address = self.balancers.process(host), self.spec.virtual_address()
        if address and await _runs(host, agent.PROCESS) and not await process.pids():
            # Release the virtual IP first. A killed watchdog leader leaves the IP on its host, where it
            # conflicts with the new leader's copy.
            argv = ["sh", settings.COMMAND, "address-down", address]
            await host.run(Program("sh", argv, command.LOG), timeout_s=ATTACH_TIMEOUT_S)
        if self._balancers_have_agents:
            await self.start_agent(host.name)
        if rest.unavailable() is None:
            await rest.start(host)  # Start the REST API first, because it takes a second to load.
        await process.start()

    async def _attach(self, node: str) -> None:
        """Attach a detached node once it is healthy. If it does not become healthy in time, it stays detached."""
        backend = await self._backend(node)
        if backend is None or backend.attached:
            return

        async def unmet() -> str:
            view = await super(BalancedServers, self).view()
            node_view = view.node(node)
            return "" if node_view.healthy else f"its state is {node_view.state}"

        try:
            await wait_for(unmet, ATTACH_TIMEOUT_S, f"{node} to become healthy")
            with operator_log.recording(self.lab.folder, "attach", node) as steps:
                steps.append("attached it to Pgpool-II (equivalent to pcp_attach_node)")
                await (await self.balancers.pcp()).attach(self.number(node))
                await self._until_attached(node)
        except ClusterError as error:
            self.say(f"{node} remains detached: {error.message}")

    async def _until_attached(self, node: str) -> None:
        """Wait until a node is attached and Pgpool-II serves queries again.

        Pgpool-II acknowledges an attach before performing it, and then restarts the processes that serve
        clients.
        """

        async def unmet() -> str:
            backend = await self._backend(node)
            if backend is None or not backend.attached:
                return f"the backend status is {backend.status if backend else 'unknown'}"
            return (
                ""
                if await self._serves(self.balancers.entrance)
                else "Pgpool-II is not responding to client queries"
            )

        await wait_for(unmet, ATTACH_TIMEOUT_S, f"Pgpool-II to attach {node}")

    async def start_agent(self, member: str) -> None:
        """Start Outlast's agent on a database node or a Pgpool-II host, unless it is already running."""
        host = self.lab.hosts[member]
        module = BALANCER_AGENT if member in self.balancers.names else NODE_AGENT
        if not await _runs(host, agent.PROCESS):
            await host.spawn(
                Program(agent.PROCESS, [f"{module}:main", str(host.folder)], agent.LOG, module=True)
            )

    async def write_files(self) -> None:
        """Write the configuration of Pgpool-II, its failover script, the agents and the REST API, from ``spec``."""
        spec = self.spec
        for node in spec.nodes:
            config = self.server_config(node.name)
            install = config.server.install
            document = {
                "address": node.address,
                "version": install.version,
                "bin_dir": str(install.bin_dir),
                "source": install.source,
                "parameters": dict(config.parameters),
                "hba": list(config.hba),
            }
            await self.lab.hosts[node.name].put(agent.CONFIG, json.dumps(document).encode())
        await self.balancers.configure(spec, self.credentials)
        for host in self.balancers.hosts:
            await rest.write_config(host, spec, self.credentials.password(rest.REST_USER))
        for host in (*self.balancers.hosts, *(self.lab.hosts[node.name] for node in spec.nodes)):
            await host.put(settings.COMMAND, settings.command_script(host.folder).encode())
            await host.put(agent_protocol.CONFIG, json.dumps(self._orders(host)).encode())
            (host.folder / command.LOG).parent.mkdir(exist_ok=True)

    def _orders(self, host: Host) -> dict[str, object]:
        """Return the contents of ``agent_protocol.CONFIG``, which describes the cluster to a host's programs."""
        spec = self.spec
        return {
            "address": host.address,
            "token": self.credentials.password(settings.AGENT_USER),
            "sync": spec.sync,
            "sync_standbys": spec.sync_standbys,
            "lease_s": settings.lease_s(spec),
            "pcp": program("pcp_attach_node", spec.image),
            "peers": [other.address for other in self.balancers.hosts if other.name != host.name],
            "nodes": {
                self.number(node.name): {
                    "name": node.name,
                    "address": node.address,
                    "successors": servers.candidates(spec, node.name),
                    "eligible": servers.eligible(spec, node.name),
                }
                for node in spec.nodes
            },
        }


async def _runs(host: Host, name: str) -> bool:
    return any(process.name == name and process.state != "Z" for process in await host.processes())
