"""Operations on a running pg_auto_failover cluster: switchover, failover, and changes to nodes and settings.

Operations call the monitor's SQL functions where possible. The monitor has no function for reseeding, so a
node is reseeded by dropping it and registering it again.

Source: pg_auto_failover documentation, "Operating pg_auto_failover".
"""

from __future__ import annotations

import asyncio
import contextlib
import shutil
from collections.abc import Mapping
from functools import partial
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config.cluster import NodeSpec, without_node
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.interfaces.wait import wait_for, wait_for_with_logs
from outlast._internal.postgres.builds.chosen import postgres_origin
from outlast._internal.postgres.section import POSTGRESQL, with_parameters
from outlast._internal.postgres.servers.server import PostgresServer
from outlast._internal.postgres.servers.views import Connection, slot_names
from outlast._internal.systems.pg_auto_failover import keeper, settings
from outlast._internal.systems.pg_auto_failover.monitor import WRITES
from outlast._internal.systems.pg_auto_failover.servers import STOP_TIMEOUT_S, PgAutoFailoverServers

MOVE_TIMEOUT_S: Final = 90.0
COPY_TIMEOUT_S: Final = 900.0
MAINTENANCE_TIMEOUT_S: Final = 60.0
SLOT_TIMEOUT_S: Final = 10.0
SETTINGS_TIMEOUT_S: Final = 60.0
NUDGE_S: Final = 1.0


class PgAutoFailoverCluster(PgAutoFailoverServers):
    """A pg_auto_failover cluster, with the operations that its monitor and its keepers (pg_autoctl) offer."""

    # leadership

    async def switchover(self, target: str | None) -> str:
        """Request a switchover from the monitor and return the new primary. Raises ClusterError if it refuses."""
        old = await self.primary()
        if old is None:
            raise ClusterError(
                "cannot switch over: the cluster has no primary",
                hint="check the cluster with `outlast status`",
            )
        return await self._move(old, target)

    async def failover(self, target: str | None) -> str:
        """Ask the monitor to promote ``target``, or a standby of its choice. The cluster need not have a primary."""
        return await self._move(await self.primary(), target)

    async def obstacles(self) -> Mapping[str, str]:
        """Return the standbys that the monitor would not promote, each mapped to the reason.

        Source: ``BuildCandidateList`` in pg_auto_failover's group_state_machine.c.
        """
        looks, rows = await asyncio.gather(self.look_at_all(), self.rows())
        known = {row.name: row for row in rows or ()}
        reasons = {}
        for node in self.spec.nodes:
            shown, row = looks[node.name][0], known.get(node.name)
            if shown is not None and not shown.in_recovery:
                continue
            host = self.lab.hosts.get(node.name)
            if host is None or not host.is_on:
                reasons[node.name] = "its host is powered off"
            elif rows is None:
                reasons[node.name] = (
                    f"the monitor {self.monitor.name} is unreachable, so no standby can be promoted"
                )
            elif row is None:
                reasons[node.name] = "it is not registered with the monitor"
            elif shown is None:
                reasons[node.name] = "PostgreSQL is not responding"
            elif row.priority == 0:
                reasons[node.name] = "its candidate priority is 0"
            elif not await self.process_ids(node.name, keeper.PROCESS):
                reasons[node.name] = "pg_autoctl is not running"
            elif row.state != "secondary":
                reasons[node.name] = f"its state is {row.state}"
        return reasons

    async def restart(self, node: str) -> None:
        """Restart a node's server through its keeper. Raises ClusterError if the server does not come back."""
        before = await self.started_at(node)
        host = self.lab.hosts[node]
        data = str(host.folder / "data")
        await keeper.command(
            self.spec,
            host,
            "do",
            "service",
            "restart",
            "postgres",
            "--pgdata",
            data,
            timeout_s=MOVE_TIMEOUT_S,
        )

        async def unmet() -> str:
            now = await self.started_at(node)
            return "" if now not in (None, before) else f"the server has been running since {now}"

        await wait_for(unmet, MOVE_TIMEOUT_S, f"PostgreSQL on {node} to restart")

    # nodes and settings

    async def set_parameters(self, parameters: Mapping[str, str]) -> None:
        """Write the parameters to each node's ``node.conf``, and reload the servers."""
        self.spec = with_parameters(self.spec, parameters)
        known = POSTGRESQL.of(self.spec).parameters
        for node in self.spec.nodes:
            host = self.lab.hosts[node.name]
            await host.put(settings.NODE_CONF, settings.node_conf(node, known).encode())
            # A server that is down reads the file when it starts.
            with contextlib.suppress(psycopg.Error, OSError, TimeoutError):
                async with await self.connect(node.name) as connection:
                    await connection.execute("SELECT pg_reload_conf()")

    async def set_sync(self) -> None:
        """Set ``number-sync-standbys``. This retries, because the monitor refuses while other changes are pending."""
        if len(self.spec.nodes) < 3:
            return  # with fewer than two standbys, the only valid value is 0
        wanted = settings.number_sync_standbys(self.spec)

        async def refused() -> str:
            try:
                await self.monitor.ask("set_formation_number_sync_standbys", settings.FORMATION, wanted)
            except ClusterError as error:
                return error.message
            return ""

        await wait_for(refused, SETTINGS_TIMEOUT_S, f"the monitor to set number-sync-standbys to {wanted}")

    async def reseed(self, node: str) -> None:
        """Drop a standby, delete its data and register it again, so that pg_autoctl takes a new base backup."""
        host = await self.require_reseedable(node)
        await self._drop(node)
        for place in ("data", "backup", "home"):
            await asyncio.to_thread(shutil.rmtree, host.folder / place, True)
        await self._join(self.node(node))

    async def add_node(self, node: NodeSpec) -> None:
        """Create a host for a node and let pg_autoctl clone the primary to it. Raises ClusterError or HostError."""
        await self.join_host(node)
        await self._join(node)

    async def remove_node(self, node: str) -> None:
        """Shut a standby down cleanly, drop it from the monitor, and remove its host and its replication slots."""
        spec = self.spec
        if node in self.lab.hosts:
            await self.require_standby(node, "removed", must_be_on=False)
            if spec.sync in ("strict", "quorum") and len(spec.nodes) <= spec.sync_standbys + 2:
                needed = "two" if spec.sync_standbys == 1 else spec.sync_standbys + 1
                raise ClusterError(
                    f"cannot remove {node}: sync={spec.sync} requires a standby count of at least {needed}",
                    hint="add another standby first with `outlast add-node`",
                )
            node_id = await self._drop(node)
            await self.lab.remove_host(node)
            if node_id is not None:
                await self._forget_slot(f"pgautofailover_standby_{node_id}")
        primary = await self.primary()
        left = [other.name for other in spec.nodes if other.name != node]
        self.spec = without_node(spec, node, primary or left[0])

    async def set_maintenance(self, node: str, on: bool) -> None:
        """Put a standby into maintenance and stop its server, or end the maintenance and wait until it streams."""
        if on:
            await self.require_standby(node, "put into maintenance")
        row = next((row for row in await self.rows() or () if row.name == node), None)
        if row is None:
            raise ClusterError(
                f"the monitor {self.monitor.name} is unreachable, or {node} is not registered with it",
                hint="run `outlast doctor --lab` to diagnose the problem",
            )
        await self.monitor.ask("start_maintenance" if on else "stop_maintenance", row.node_id)

        async def not_out() -> str:
            rows = {row.name: row.state for row in await self.rows() or ()}
            return "" if rows.get(node) == "maintenance" else f"the monitor reports state {rows.get(node)}"

        if on:
            await wait_for_with_logs(
                not_out, MAINTENANCE_TIMEOUT_S, f"{node} to enter maintenance", self, [node]
            )
            # In maintenance, the keeper stops managing the server but does not shut it down.
            install = keeper.find(self.spec.version, postgres_origin(self.spec))
            await PostgresServer(self.lab.hosts[node], install).stop(STOP_TIMEOUT_S)
        else:
            await self.wait_until_streaming(node)

    async def require_standby(self, node: str, act: str, *, must_be_on: bool = True) -> Host:
        """Return a standby's host.

        Raises:
            ClusterError: The monitor is unreachable, or ``standby_host`` rejects the node.
        """
        view = await self.view()
        if await self.rows() is None:
            raise ClusterError(
                f"the monitor {self.monitor.name} is unreachable, so {node} cannot be {act}",
                hint="run `outlast heal` to undo active faults",
            )
        return self.standby_host(node, act, view.primary, *view.primaries, must_be_on=must_be_on)

    async def wait_until_streaming(self, node: str) -> None:
        """Wait until a node is a healthy secondary.

        The node's base backup waits for a spread checkpoint, so this method forces checkpoints on the primary
        to speed it up.
        """
        nudged = now_ns()

        async def unmet() -> str:
            nonlocal nudged
            view = await self.view()
            shown = view.node(node)
            if shown.state == "secondary" and shown.healthy:
                return ""
            if view.primary is not None and seconds_between(nudged, now_ns()) > NUDGE_S:
                with contextlib.suppress(psycopg.Error, OSError, TimeoutError):
                    async with await self.connect(view.primary, timeout_s=STOP_TIMEOUT_S) as connection:
                        await connection.execute("CHECKPOINT")
                nudged = now_ns()
            return f"its state is {shown.state}"

        await wait_for_with_logs(unmet, COPY_TIMEOUT_S, f"{node} to start streaming", self, [node])

    # helpers

    async def _move(self, old: str | None, target: str | None) -> str:
        if target is not None and target == old:
            raise ClusterError(f"{target} is already the primary")
        if target is None:
            await self.monitor.ask("perform_failover", settings.FORMATION, settings.GROUP)
        else:
            await self.monitor.ask("perform_promotion", settings.FORMATION, target)
        leader: str | None = None

        async def unmet() -> str:
            nonlocal leader
            rows = {row.name: row for row in await self.rows() or ()}
            leader = await self.primary()
            if leader is None or leader == old:
                return f"the primary is {leader or 'unknown'}"
            row = rows.get(leader)
            return (
                "" if row is not None and row.state in WRITES else f"{leader} is in state {row and row.state}"
            )

        await wait_for(unmet, MOVE_TIMEOUT_S, "the new primary")
        assert leader is not None
        return leader

    async def _join(self, node: NodeSpec) -> None:
        """Register a node without data and wait until it streams."""
        host = self.lab.hosts[node.name]
        await keeper.start(self.spec, host, keeper.node_words(self.spec, node, host.folder / "data"))
        await self.wait_until_streaming(node.name)
        await keeper.set_time_outs(self.spec, host)
        # The monitor raises number-sync-standbys when a second standby joins, so set the configured value again.
        await self.set_sync()
        await self._wait_until_settings_applied()

    async def _wait_until_settings_applied(self) -> None:
        """Wait until the primary has left ``apply_settings``. The monitor refuses a switchover in that state."""

        async def unmet() -> str:
            for row in await self.rows() or ():
                if "apply_settings" in (row.state, row.assigned):
                    return f"{row.name} is in state {row.state}, and is assigned {row.assigned}"
            return ""

        await wait_for(unmet, SETTINGS_TIMEOUT_S, "the primary to apply its replication settings")

    async def _drop(self, node: str) -> int | None:
        """Stop pg_autoctl on a node and remove the node from the monitor. Return its id, or None if it is not found."""
        row = next((row for row in await self.rows() or () if row.name == node), None)
        await self.stop_node(node)
        if row is None:
            return None
        await self.monitor.ask("remove_node", row.node_id, True)
        return row.node_id

    async def _forget_slot(self, slot: str) -> None:
        """Wait for the keepers to drop a removed node's replication slot, and drop it with SQL where it remains.

        Unreachable nodes are skipped. Their keepers drop the slot when those nodes come back.
        """
        for node in self.spec.nodes:
            host = self.lab.hosts.get(node.name)
            if host is None or not host.is_on:
                continue
            with contextlib.suppress(psycopg.OperationalError, OSError, TimeoutError, ClusterError):
                connection = await self.connect(node.name)
                async with connection:
                    await wait_for(
                        partial(_holds, connection, slot),
                        SLOT_TIMEOUT_S,
                        "the replication slot to be dropped",
                    )
            with contextlib.suppress(psycopg.Error, OSError, TimeoutError):
                async with await self.connect(node.name) as connection:
                    if await _holds(connection, slot):
                        await connection.execute("SELECT pg_drop_replication_slot(%s)", (slot,))


async def _holds(connection: Connection, slot: str) -> str:
    return f"{slot} still exists" if slot in await slot_names(connection) else ""
