"""The labs whose cluster manager has commands of its own, such as for a switchover."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import psycopg

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.lab.hosts.base import Completed, ProcessInfo
from outlast._internal.lab.interfaces.base import ClusterView
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running.cluster import (
    PROBE_S,
    StackCluster,
    summary_of,
)
from outlast._internal.places.as_written.running.key_spaces import RunningKeySpaces
from outlast._internal.places.as_written.running.operated import SwitchableStack
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.remote_probe import one_line

_AWAITED: Final = ("Sync Standby", "Quorum Standby")
_UNRECORDED: Final = "the DCS does not name the synchronous standbys yet"
_ADDRESS_LINE: Final = 5
"""The index of the line in postmaster.pid that has the first listen address."""
_STATES: Final = """
SELECT nodename, reportedstate::text, goalstate::text, health, candidatepriority,
       now() - pg_postmaster_start_time() < current_setting('pgautofailover.startup_grace_period')::interval
FROM pgautofailover.node ORDER BY nodeid
"""


class PatroniStack(SwitchableStack):
    """A lab that runs the user's files under Patroni."""

    @cached_property
    def _key_spaces(self) -> RunningKeySpaces:
        return RunningKeySpaces(self)

    async def separate_lock(self, node: str, processes: Sequence[ProcessInfo]) -> str | None:
        """Return where a node's running Patroni keeps its keys, or None unless another keeps them elsewhere."""
        return await self._key_spaces.separate(node, processes)

    async def _request_restart(self, node: str) -> Completed:
        if "patroni" not in self.services(node):
            return await super()._request_restart(node)
        members = await self.patronictl(node, "list", "--format", "json")
        if not (scope := re.search(r'"Cluster": "([^"]+)"', members.stdout)):
            raise ClusterError(f"patronictl on {node} lists no members: {summary_of(members)}")
        return await self.patronictl(
            node, "restart", "--force", scope[1], self.facts["hosts"][node]["member"]
        )

    async def _request_move(self, verb: str, node: str, *, is_chosen: bool) -> Completed:
        member = self.facts["hosts"][node]["member"]
        candidate = ["--candidate", member] if is_chosen or verb == "failover" else []
        return await self.patronictl(node, verb, "--force", *candidate)

    @cached_property
    def _chooses_sync_standbys(self) -> bool:
        return self.spec.sync != "off" and Deployment.of(stack_of(self.spec)).patroni.dynamic.is_synchronous

    async def unrecorded_sync_standbys(self) -> str:
        """Patroni 5 may need several loops to list in the DCS a standby for which commits already wait."""
        if not self._chooses_sync_standbys:
            return ""
        awaited = await self._awaited_members()
        if not awaited:
            return ""
        try:
            recorded = await self._recorded_members(next(iter(awaited)))
        except ClusterError as error:
            return error.message
        # With quorum commit, the DCS may leave out a standby that must not be promoted.
        is_recorded = recorded if self.spec.sync == "quorum" else recorded.issuperset(awaited.values())
        return "" if is_recorded else _UNRECORDED

    async def confirm_recorded_roles(self) -> None:
        """Patroni promotes only a standby that the DCS lists as synchronous, and the DCS may lag behind."""
        awaited = await self._awaited_members()
        if awaited and await self._recorded_members(next(iter(awaited))) != set(awaited.values()):
            raise ClusterError(_UNRECORDED)

    async def _awaited_members(self) -> dict[str, str]:
        """Return the member name of each node for which the primary's commits may wait."""
        nodes = (node.name for node in (await self.view()).nodes if node.sync in ("sync", "quorum"))
        return {node: self.facts["hosts"][node]["member"] for node in nodes}

    async def _recorded_members(self, asked_node: str) -> set[str]:
        done = await self.patronictl(asked_node, "list", "--format", "json")
        try:
            return {member["Member"] for member in json.loads(done.stdout) if member["Role"] in _AWAITED}
        except (ValueError, KeyError) as error:
            raise ClusterError("patronictl lists no members") from error


class RepmgrStack(SwitchableStack):
    """A lab that runs the user's files under repmgr."""

    async def _request_move(self, verb: str, node: str, *, is_chosen: bool) -> Completed:
        config, action = self.facts["hosts"][node]["config"], verb.replace("failover", "promote")
        return await self._run(node, "repmgr", "-f", config, "standby", action, "--siblings-follow")


class MonitoredStack(SwitchableStack):
    """A lab that runs the user's files under pg_auto_failover."""

    monitor_database = "pg_auto_failover"

    @property
    def monitor_node(self) -> str:
        """The monitor's host."""
        return self.facts["monitor"]["host"]

    async def connect(
        self, node: str, *, database: str = "postgres", user: str = "postgres", timeout_s: float = 2.0
    ) -> views.Connection:
        """Connect to a node, unless its server runs without a TCP port.

        pg_autoctl starts such a server before a rewind. It ends it with a smart shutdown, which any session holds up.
        """
        path = Path(self.facts["hosts"][node]["data"], "postmaster.pid")
        try:
            address = self.path_on_this_machine(node, path).read_bytes().splitlines()[_ADDRESS_LINE]
        except OSError, IndexError:
            address = b""
        if self.lab.hosts[node].is_on and not address:
            raise psycopg.OperationalError("PostgreSQL is not listening")
        return await super().connect(node, database=database, user=user, timeout_s=timeout_s)

    async def query_monitor(self, query: str) -> list[Any]:
        """Return the rows of a query in the monitor's database. Raises psycopg.Error or OSError."""
        timeout_s, port = scaled(PROBE_S), self.facts["monitor"]["port"]
        async with await self.connect_to_port(
            self.monitor_node, port, self.monitor_database, timeout_s
        ) as connection:
            return list(await views.fetch_within(connection, query, timeout_s))

    async def view(self) -> ClusterView:
        """Return the servers' state. The cluster is healthy only if the monitor would also carry out a failover."""
        view = await super().view()
        missing = view.missing or await self._unsettled()
        return replace(view, ready=not missing, missing=missing)

    async def _unsettled(self) -> str:
        try:
            rows = await self.query_monitor(_STATES)
        except (psycopg.Error, OSError) as error:
            return f"the monitor {self.monitor_node} does not answer: {one_line(error)}"
        for name, state, goal, health, _, is_starting in rows:
            if state != goal:
                return f"{name} is in transition from {state} to {goal}"
            has_successor = any(row[4] for row in rows if row[0] != name)
            is_final = state == "wait_primary" and not has_successor
            if state not in ("single", "primary", "secondary") and not is_final:
                return f"{name} is in state {state}"
            if health != 1:
                return f"the monitor's health check has not reached {name}"
            if is_starting:
                return "the monitor's startup_grace_period has not passed"
        return ""

    async def _request_restart(self, node: str) -> Completed:
        return await self._autoctl(node, "do", "service", "restart", "postgres")

    async def _request_move(self, verb: str, node: str, *, is_chosen: bool) -> Completed:
        formation = ("--formation", self.facts["monitor"]["formation"])
        if not is_chosen:
            return await self._autoctl(node, "perform", verb, *formation)
        member = self.facts["hosts"][node]["member"]
        return await self._autoctl(node, "perform", "promotion", "--name", member, *formation)

    async def _autoctl(self, node: str, *arguments: str) -> Completed:
        facts = self.facts["hosts"][node]
        # The "do" commands exist only with this variable.
        debug = ["env", "PG_AUTOCTL_DEBUG=1"] if arguments[0] == "do" else []
        argv = [*debug, "pg_autoctl", *arguments, "--pgdata", facts["data"]]
        unit = facts["units"]["pg_autoctl"]
        return await self._run(node, "outlast-with-environment", unit, *argv, user=self.facts["superuser"])

    async def confirm_recorded_roles(self) -> None:
        if unsettled := await self._unsettled():
            raise ClusterError(unsettled)


STACK_TYPES: Final[dict[str, type[StackCluster]]] = {
    "patroni": PatroniStack,
    "repmgr": RepmgrStack,
    "pg_auto_failover": MonitoredStack,
}
