"""Status and operations for clusters in which Outlast itself keeps track of the primary.

A file called the leadership record names the primary and its synchronous standbys (see ``leadership.py``).
A node's role changes under the leadership lock and according to that record.

Plain streaming replication and Pgpool-II share this code. They differ in what triggers a change of primary.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

import psycopg

from outlast._internal.base.clock import timestamp
from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, without_node
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.base import Host, Lab
from outlast._internal.lab.interfaces import maintenance, operator_log
from outlast._internal.lab.interfaces.base import ClusterView, OutageModel, Role
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.wait import accepted, wait_for
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.section import with_parameters
from outlast._internal.postgres.servers import server, standby_server
from outlast._internal.postgres.servers.operations import OperableServers
from outlast._internal.postgres.servers.server import PostgresServer
from outlast._internal.postgres.servers.server_group import POSTGRES
from outlast._internal.postgres.servers.settings import hba_lines
from outlast._internal.postgres.servers.standby_server import ServerConfig
from outlast._internal.systems.streaming import settings
from outlast._internal.systems.streaming.leadership import Leadership, Record
from outlast._internal.systems.streaming.promotion import synchronous_standby_names

LOG: Final = "operator.log"
START_TIMEOUT_S: Final = 60.0
SHOW_TIMEOUT_S: Final = 10.0
STREAM_TIMEOUT_S: Final = 60.0
_DROP_SLOT: Final = (
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = %s AND NOT active"
)


class ReplicationCluster(OperableServers):
    """The base class of clusters whose primary is named in a file, the leadership record.

    Subclasses add failover and switchover.

    Args:
        folders: The directories that each hold a copy of the leadership record.
    """

    model: OutageModel

    def __init__(self, lab: Lab, spec: ClusterSpec, credentials: Credentials, *folders: Path) -> None:
        super().__init__(lab, spec, credentials)
        self.leadership = Leadership(*folders)

    # status

    async def view(self) -> ClusterView:
        """Probe all nodes concurrently and return the state of the cluster."""
        shown = await self.look_at_all()
        primary = self.newest_primary({name: look[0] for name, look in shown.items()})
        said = {standby.name: standby for standby in shown[primary][1]} if primary else {}
        nodes = [
            self.node_view(
                node,
                shown[node.name][0],
                said.get(node.name),
                "unreachable" if shown[node.name][0] is None else "running",
                True,
            )
            for node in self.spec.nodes
        ]
        missing = self.missing(nodes, primary)
        return ClusterView(not missing, primary, tuple(nodes), missing)

    def log_files(self, node: str) -> Mapping[str, Path]:
        """Return by name the paths of a node's PostgreSQL log and of the lab's log of administrative actions."""
        return {"postgresql": server.log_file(self.lab.hosts[node].folder), "operator": self.lab.folder / LOG}

    def say(self, message: str) -> None:
        """Append a timestamped message to operator.log, the lab's log of administrative actions."""
        with (self.lab.folder / LOG).open("a") as file:
            file.write(f"{timestamp()} {message}\n")

    async def obstacles(self) -> Mapping[str, str]:
        """Return the standbys that are down or are read-only replicas, each mapped to the reason."""
        view = await self.view()
        reasons = {}
        for node in view.nodes:
            if node.role is Role.PRIMARY:
                continue
            if not self.lab.hosts[node.name].is_on:
                reasons[node.name] = "its host is powered off"
            elif node.lsn is None:
                reasons[node.name] = "PostgreSQL is not responding"
            elif node.role is Role.READ_ONLY:
                reasons[node.name] = "it is a read-only replica and is promoted only on explicit request"
        return reasons

    # processes

    def process_names(self, node: str) -> tuple[str, ...]:
        """Return the process names that ``process_ids`` accepts. PostgreSQL is the only process."""
        return (POSTGRES,)

    async def restart(self, node: str) -> None:
        """Restart a node's server cleanly, in its current role. Raises ClusterError on failure."""
        async with self.leadership.held():
            server = self.server_config(node).server
            with accepted():
                await server.stop(standby_server.STOP_TIMEOUT_S)
                await server.start(START_TIMEOUT_S)

    async def start_node(self, node: str) -> None:
        """Take the leadership lock, and start a node's server with ``bring_back``."""
        async with self.leadership.held():
            await self.bring_back(node)

    async def bring_back(self, node: str) -> None:
        """Start a node in its recorded role, as ``resume`` does, unless the drill has disabled ``rejoin``.

        Outlast stands in for a human operator here. Making a node follow the current primary counts as the operator
        action ``rejoin``, which a drill can disable. If ``rejoin`` is disabled, the server is started with its files
        unchanged, even if that makes it a second primary.
        """
        primary, server = self.leadership.read().primary, self.server_config(node).server
        if node == primary or maintenance.must_stay_down(server.host):
            await self.resume(node)
            return
        runs = bool(await server.pids())
        if not operator_log.allows(self.lab.folder, "rejoin", node):
            if not runs:
                await server.start(START_TIMEOUT_S)
            return
        with operator_log.recording(self.lab.folder, "rejoin", node) as steps:
            if not server.is_standby:
                steps.append(f"made the former primary a standby of {primary}")
            elif standby_server.upstream(server) != self.address(primary):
                steps.append(f"pointed the standby at {primary}")

            def report(message: str) -> None:
                self.say(message)
                # A stopped standby that streams as soon as it starts needed no repair, so record no rejoin step.
                if runs or message != standby_server.streams_from(node, self.address(primary)):
                    if not steps:
                        steps.append(f"reconfigured it to follow {primary}")
                    steps.append(message)

            await self.resume(node, report)

    async def stop_node(self, node: str) -> None:
        """Shut a node's server down cleanly, if it is running. Raises ClusterError on failure."""
        server = self.server_config(node).server
        if self.lab.hosts[node].is_on and await server.pids():
            await server.stop(standby_server.STOP_TIMEOUT_S)

    async def resume(self, node: str, say: standby_server.Say | None = None) -> None:
        """Start a node as the primary if it is the recorded primary, and otherwise as a standby.

        A node that is in maintenance mode, or that the user has stopped, is not started.

        The caller must hold the leadership lock.

        Args:
            say: Called with a description of each step taken to make the node follow the primary. By default, the
                descriptions go to operator.log.
        """
        if maintenance.must_stay_down(self.lab.hosts[node]):
            return
        record = self.leadership.read()
        config = self.server_config(node)
        runs = bool(await config.server.pids())
        if node == record.primary:
            if not runs:
                self.say(f"started {node} as the primary (term {record.term})")
                await standby_server.configure(self.server_config(node, record.waits_for), None)
                await config.server.start(START_TIMEOUT_S)
            # The recorded primary is still a standby if a failover was interrupted before the promotion.
            if config.server.is_standby:
                await config.server.promote(START_TIMEOUT_S)
            return
        if runs and config.server.is_standby and await self._streams(node, record.primary):
            return
        if (await self.look_inside(record.primary))[0] is not None:
            self.say(f"started {node} as a standby of {record.primary}")
            await standby_server.rejoin(config, self.address(record.primary), say or self.say)
        elif not runs:
            # The primary is unreachable. Start the node as a standby anyway, so that it cannot accept writes
            # even if it was the primary before.
            self.say(f"started {node} as a standby, but its primary {record.primary} is unreachable")
            await standby_server.configure(config, self.address(record.primary))
            await config.server.start(START_TIMEOUT_S)

    async def _streams(self, node: str, primary: str) -> bool:
        return any(standby.name == node for standby in (await self.look_inside(primary))[1])

    # nodes and settings

    async def set_waits_for(self, wanted: Sequence[str]) -> None:
        """Set the primary's synchronous standbys to ``wanted``. The caller must hold the leadership lock.

        The leadership record must always include every standby that the primary waits for. A standby is
        therefore added to the record before it is added to ``synchronous_standby_names``, and is removed from
        the record only after it is removed from that setting.

        Raises:
            ClusterError: The primary does not apply the setting.
        """
        record = self.leadership.read()
        if self.spec.sync == "off" or tuple(wanted) == record.waits_for:
            return
        both = tuple(dict.fromkeys((*record.waits_for, *wanted)))
        self.leadership.write(Record(record.primary, record.term, both))
        config = self.server_config(record.primary, wanted)
        await standby_server.configure(config, None)
        await config.server.reload()
        setting = synchronous_standby_names(self.spec.sync, wanted, self.spec.sync_standbys)

        async def unmet() -> str:
            try:
                ((names,),) = await self.query_node(record.primary, "SHOW synchronous_standby_names")
            except (psycopg.Error, OSError, TimeoutError) as error:
                return str(error)
            return "" if names == setting else f"the current value is {names!r}"

        await wait_for(unmet, SHOW_TIMEOUT_S, f"{record.primary} to apply synchronous_standby_names")
        self.leadership.write(Record(record.primary, record.term, tuple(wanted)))
        self.say(f"commits on {record.primary} wait for {setting or 'no standby'}")

    async def set_parameters(self, parameters: Mapping[str, str]) -> None:
        """Write these parameters to the configuration of every running server, and reload it."""
        self.spec = with_parameters(self.spec, parameters)
        async with self.leadership.held():
            record = self.leadership.read()
            for node in self.spec.nodes:
                leads = node.name == record.primary
                config = self.server_config(node.name, record.waits_for if leads else None)
                if not self.lab.hosts[node.name].is_on or not await config.server.pids():
                    continue  # a stopped server gets its configuration when it is started
                await standby_server.configure(config, None if leads else self.address(record.primary))
                await config.server.reload()

    async def reseed(self, node: str) -> None:
        """Replace a standby's data with a new copy of the primary's."""
        await self.require_reseedable(node)
        primary = self.leadership.read().primary
        await standby_server.reseed(self.server_config(node), self.address(primary), self.say)
        await self.wait_until_streaming(node)

    async def add_node(self, node: NodeSpec) -> None:
        """Create a host, clone the primary to it, and start it as a standby. Then call ``let_commits_wait_for``."""
        await self.join_host(node)
        primary = self.leadership.read().primary
        await standby_server.reseed(self.server_config(node.name), self.address(primary), self.say)
        await self.wait_until_streaming(node.name)
        await self.let_commits_wait_for(node.name)

    async def let_commits_wait_for(self, node: str) -> None:
        """Add a streaming standby to the synchronous standbys, if it is eligible and ``sync`` is not off."""
        async with self.leadership.held():
            record = self.leadership.read()
            if node in settings.eligible(self.spec, record.primary):
                await self.set_waits_for(tuple(dict.fromkeys((*record.waits_for, node))))

    async def remove_node(self, node: str) -> None:
        """Remove a standby from the synchronous standbys, stop it, remove its host and drop its replication slot."""
        spec = self.spec
        if node in self.lab.hosts:
            await self.require_standby(node, "removed", must_be_on=False)
            async with self.leadership.held():
                record = self.leadership.read()
                left = [name for name in record.waits_for if name != node]
                if record.waits_for and not left and spec.sync != "on":
                    raise ClusterError(
                        f"cannot remove {node}: it is the last standby, and sync={spec.sync} blocks writes without a "
                        "standby",
                        hint="add another standby first with `outlast add-node`",
                    )
                await self.set_waits_for(left)
            await self.stop_node(node)
            await self.lab.remove_host(node)
        primary = self.leadership.read().primary
        connection = await self.connect(primary)
        async with connection:
            await connection.execute(_DROP_SLOT, (standby_server.slot_name(node),))
        self.spec = without_node(spec, node, primary)

    async def require_standby(self, node: str, act: str, *, must_be_on: bool = True) -> Host:
        """Return a standby's host. Raises ClusterError if the node is the primary or the cluster has no primary."""
        recorded = self.leadership.read().primary
        return self.standby_host(node, act, await self.primary(), recorded, must_be_on=must_be_on)

    async def wait_until_streaming(self, node: str) -> None:
        """Wait until the primary reports the node as streaming. Raises ClusterError on a timeout."""

        async def unmet() -> str:
            shown = await self.look_inside(self.leadership.read().primary)
            state = next((standby.state for standby in shown[1] if standby.name == node), "unknown")
            return "" if state == "streaming" else f"its state is {state}"

        await wait_for(unmet, STREAM_TIMEOUT_S, f"{node} to start streaming")

    # configuration

    def server_config(self, name: str, waits_for: Iterable[str] | None = None) -> ServerConfig:
        """Return a node's server and its configuration.

        Args:
            waits_for: The node's synchronous standbys. The default is all eligible standbys.
        """
        waits_for = settings.eligible(self.spec, name) if waits_for is None else waits_for
        return ServerConfig(
            PostgresServer(self.lab.hosts[name], postgres_of(self.spec)),
            settings.parameters(self.spec, self.node(name), waits_for),
            hba_lines(self.spec),
        )
