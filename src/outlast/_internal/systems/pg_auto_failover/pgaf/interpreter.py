"""Executes the commands of a ``.pgaf`` test specification. A failed command or assertion raises ClusterError.

Node states are read from the monitor together with its event table, so that a state that lasts less than one
polling interval is not missed.
"""

from __future__ import annotations

import asyncio
import json
import re
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers.bootstrap import literal
from outlast._internal.postgres.servers.views import LSN
from outlast._internal.systems.pg_auto_failover.pgaf.language import MONITOR, Commands, StateGoal
from outlast._internal.systems.pg_auto_failover.pgaf.service import PgafService

TIMEOUT_S: Final = 90.0
HEALTH_INTERVAL_S: Final = 2.0
PAUSE_S: Final = 0.2
"""The pause before each command, in seconds.

It approximates the startup time of ``docker compose exec``, because pg_auto_failover's tests implicitly rely
on that delay.
"""
LOOK_S: Final = 0.25
DEADLOCK_RETRIES: Final = 3
_LOOK: Final = """
SELECT jsonb_build_array(
    ARRAY(SELECT jsonb_build_array(nodename, nodehost, reportedstate, goalstate,
                                   health <> 0 OR reportedstate IN ('init', 'wait_standby'), groupid)
          FROM pgautofailover.node ORDER BY nodeid),
    ARRAY(SELECT jsonb_build_array(nodename, nodehost, reportedstate, goalstate, true, groupid)
          FROM pgautofailover.event ORDER BY eventid OFFSET {}))
"""
_POSITION: Final = f"SELECT {LSN}"
_MOVES_PRIMARY: Final = re.compile(
    r"pg_autoctl (perform (failover|switchover|promotion)|disable maintenance)"
)


@dataclass(frozen=True, slots=True)
class KeeperState:
    """A node's state on the monitor, either now or in an event.

    Attributes:
        healthy: False only if the health check failed. A node that is still being created counts as healthy.
    """

    name: str
    host: str
    reported: str
    assigned: str
    healthy: bool
    group: int

    def is_node(self, node: str) -> bool:
        """Return whether ``node`` is this node's name or its host name. Both count, because a node may be renamed."""
        return node in (self.name, self.host)

    def meets(self, goal: StateGoal) -> bool:
        """Return whether the node has reached the goal."""
        return (
            self.is_node(goal.node)
            and self.assigned == goal.state
            and (goal.assigned or self.reported == goal.state)
        )


class Interpreter:
    """Runs ``.pgaf`` commands on the test's services, and logs each command through the ``say`` callback.

    Attributes:
        deadlocks: A description of each call that deadlocked on the monitor and was repeated.
    """

    def __init__(self, services: Mapping[str, PgafService], say: Callable[[str], None]) -> None:
        self._services, self._say = services, say
        self._monitor = MONITOR
        self._output = self._first = ""
        self.deadlocks: list[str] = []
        self._late: list[str] = []
        self._nodes: list[KeeperState] = []
        self._events: list[KeeperState] = []

    async def bring_up(self, formations: Sequence[str], setup: Commands) -> None:
        """Start the services one at a time, so that node IDs follow the order of the nodes in the test specification.

        Some tests wait in ``setup`` for one node to reach the state ``single``. That works only if the other nodes have
        not joined yet. Those nodes are therefore not started until a command names one of them or waits for a set of
        states.
        """
        goals = [word for command in setup for word in command.arguments if isinstance(word, StateGoal)]
        alone = {goal.node for goal in goals if goal.state == "single"}
        self._late = [
            name
            for name, service in self._services.items()
            if alone
            and name not in (MONITOR, *alone)
            and not service.member.options.keys() & {"create", "launch"}
        ]
        await self._start_in_order([name for name in self._services if name not in self._late], formations)

    async def _start_in_order(self, members: Sequence[str], formations: Sequence[str] = ()) -> None:
        for name in members:
            service = self._services[name]
            options = service.member.options.keys()
            if "stopped" in options:
                continue
            self._say(f"starting {name}")
            await service.start()
            if name == MONITOR:
                names = ", ".join(map(literal, {"default", *formations}))
                await self._wait_sql(
                    f"SELECT array_agg(formationid) @> ARRAY[{names}] FROM pgautofailover.formation"
                )
            elif not options & {"create", "no-monitor"}:
                await self._wait_sql(f"SELECT true FROM pgautofailover.node WHERE nodehost = {literal(name)}")
                self._first = self._first or ("" if "launch" in options else name)
                await self._wait_healthy(name)

    async def run(self, commands: Commands) -> None:
        """Run the commands in order.

        Raises:
            ClusterError: A command failed. The message includes its line number.
            HostError: A host could not be operated.
        """
        for command in commands:
            self._say(command.text[:100])
            await asyncio.sleep(scaled(PAUSE_S))
            try:
                if command.kind == "wait_states" or any(name in command.text for name in self._late):
                    late, self._late = self._late, []
                    await self._start_in_order(late)
                await getattr(self, f"_{command.kind}")(*command.arguments)
            except (ClusterError, TimeoutError) as error:
                raise ClusterError(f"line {command.line}: {command.text[:200]}: {error}") from error

    # States

    async def _wait_nodes(self, *arguments: Any) -> None:
        *goals, timeout_s = arguments
        first, since = goals[0], len(self._events)

        async def holds() -> bool:
            if all(any(node.meets(goal) for node in self._nodes) for goal in goals):
                return True
            if len(goals) > 1:
                return False
            if any(event.meets(first) for event in self._events[since:]):
                return True
            # A node that the monitor cannot reach may never report, so accept its assigned or its local state.
            lost = next((node for node in self._nodes if node.is_node(first.node) and not node.healthy), None)
            return lost is not None and first.state in (lost.assigned, await self._own_state(lost.host))

        await self._wait_monitor(holds, timeout_s)

    async def _wait_states(self, states: Sequence[str], group: str | None, timeout_s: float | None) -> None:
        members = [service.member for service in self._services.values() if service.member.formation]
        size = sum(str(member.group) == group for member in members)
        # pg_auto_failover's own test runner also counts notifications from other groups, so a test may list
        # more states than the group has nodes. In that case, match the nodes of all groups.
        is_any = group is None or 0 < size < len(states)

        async def holds() -> bool:
            nodes = [node for node in self._nodes if is_any or str(node.group) == group]
            return Counter(states) <= Counter(
                node.reported for node in nodes if node.reported == node.assigned
            )

        await self._wait_monitor(holds, timeout_s)

    async def _assert_state(self, goal: StateGoal, timeout_s: float | None) -> None:
        if timeout_s:
            await self._wait_nodes(goal, timeout_s)
            return
        seen = await self._poll_monitor()
        states = [
            node.assigned if goal.assigned else node.reported
            for node in self._nodes
            if node.is_node(goal.node)
        ]
        _require(goal.state in states, seen)

    async def _assert_stays(self, node: str, state: str, commands: Commands) -> None:
        await self._assert_state(StateGoal(node, True, state), None)
        since = len(self._events)
        await self.run(commands)
        await self._assert_state(StateGoal(node, True, state), None)
        others = {event.assigned for event in self._events[since:] if event.is_node(node)} - {state}
        _require(not others, f"the node was assigned a different state: {', '.join(sorted(others))}")

    async def _promote(self, names: Sequence[str]) -> None:
        for name in names:
            await self._poll_monitor()
            if not any(node.is_node(name) and node.reported == "primary" for node in self._nodes):
                call = "pgautofailover.perform_promotion(formationid, nodename)"
                await self._request(
                    f"SELECT {call} FROM pgautofailover.node WHERE nodehost = {literal(name)}"
                )
                await self._wait_nodes(StateGoal(name, False, "primary"), None)

    async def _failover(self, formation: str | None, group: str | None) -> None:
        await self._poll_monitor()
        call = f"perform_failover({literal(formation or 'default')}, {group or 0})"
        await self._request(f"SELECT pgautofailover.{call}")

    async def _request(self, sql: str) -> None:
        """Run SQL on the monitor, and retry if the call deadlocked with a node's state report and was rolled back."""
        for _ in range(DEADLOCK_RETRIES):
            try:
                await self._query(sql)
            except ClusterError as error:
                if "DeadLockReport" not in error.message:
                    raise
                self.deadlocks.append(f"{sql} deadlocked on the monitor, and was repeated: {error.message}")
                self._say(self.deadlocks[-1])
            else:
                return
        await self._query(sql)

    async def _set_monitor(self, name: str) -> None:
        self._monitor, self._events = name, []

    # Programs and SQL

    async def _execute(self, program: Sequence[str]) -> None:
        name, *argv = program
        self._output = await self._services[name].output(*argv)
        if _MOVES_PRIMARY.match(" ".join(argv)):
            await self._wait_states(("primary", "secondary"), None, 120)
        elif argv[:3] == ["pg_autoctl", "enable", "maintenance"]:
            await self._wait_nodes(StateGoal(name, False, "maintenance"), None)

    async def _execute_fails(self, program: Sequence[str]) -> None:
        service = self._services[program[0]]
        _require(
            not service.is_on or (await service.run(*program[1:])).code != 0,
            "expected the command to fail, but it succeeded",
        )

    async def _run_once(self, program: Sequence[str]) -> None:
        if program[0] != MONITOR and MONITOR in self._services:
            await self._start_service(MONITOR)  # Compose also starts a service's dependencies
        self._output = await self._services[program[0]].output(*program[1:], may_boot=True)

    async def _sql(self, name: str, sql: str) -> None:
        self._output = await self._query(sql, name)

    async def _sql_fails(self, name: str, sql: str, sqlstate: str | None) -> None:
        done = await self._services[name].run(*self._services[name].psql(sql))
        _require(done.code != 0, "expected the statement to fail, but it succeeded")
        _require(sqlstate is None or f" {sqlstate}:" in done.stderr, done.stderr.partition("\n")[0])

    async def _expect(self, text: str) -> None:
        wanted = (
            "\n".join(re.findall(r"\{\s*(.*?)\s*\}", text, re.DOTALL)) if re.match(r"\{\s", text) else text
        )
        _require(wanted in self._output, f"unexpected output: {self._output[-300:]!r}")

    async def _wait_replay(self, name: str, source: str, timeout_s: float | None) -> None:
        position = literal(await self._query(_POSITION, source))
        await self._wait_sql(f"SELECT pg_last_wal_replay_lsn() >= {position}", name, timeout_s)

    async def _logs(self, name: str, negation: str | None, text: str) -> None:
        is_there = text in self._services[name].log.read_text(errors="replace")
        _require(
            is_there != bool(negation),
            "the text appears in the log" if is_there else "the text does not appear in the log",
        )

    async def _sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    # Services

    async def _connect(self, name: str) -> None:
        await self._services[name].plug(True)

    async def _disconnect(self, name: str) -> None:
        await self._services[name].plug(False)

    async def _start_service(self, name: str) -> None:
        await self._services[name].start()
        await self._wait_healthy(name)
        if self._services[name].member.formation is None:
            await self._wait_sql("SELECT count(*) >= 0 FROM pgautofailover.node", name)

    async def _stop_service(self, name: str) -> None:
        await self._services[name].stop(kill=False)

    async def _kill_service(self, name: str) -> None:
        await self._services[name].stop(kill=True)

    async def _down(self) -> None:
        for name in self._services:
            await self._kill_service(name)

    async def _wait_stopped(self, name: str, timeout_s: float | None) -> None:
        async def check() -> None:
            _require(not self._services[name].is_on, "the service is still running")

        await _retry(check, timeout_s)

    async def _start_postgres(self, name: str) -> None:
        await self._services[name].output("pg_autoctl", "manual", "service", "pgctl", "on")

    async def _stop_postgres(self, name: str) -> None:
        await self._services[name].output("pg_autoctl", "manual", "service", "pgctl", "off")

    async def _fsm_step(self, name: str) -> None:
        await _retry(lambda: self._services[name].output("pg_autoctl", "manual", "fsm", "step"), 30)

    async def _set_ini(self, name: str, key: str, value: str) -> None:
        service = self._services[name]
        service.read_ini()
        _require(service.ini.has_option("settings", key), "the setting does not exist")
        service.ini.set("settings", key, value)
        service.write_ini()

    async def _check_ini(self, name: str, key: str, value: str) -> None:
        self._services[name].read_ini()
        actual = self._services[name].ini.get("settings", key, fallback="not set")
        _require(actual == value, f"the actual value is {actual}")

    # Polling

    async def _query(self, sql: str, name: str | None = None) -> str:
        service = self._services.get(name or self._monitor)
        if service is None:
            raise ClusterError("this cluster has no monitor")
        return await service.output(*service.psql(sql))

    async def _poll_monitor(self) -> str:
        """Fetch the monitor's nodes and new events, and return a description of the nodes for error messages."""
        nodes, events = json.loads((await self._query(_LOOK.format(len(self._events)))).splitlines()[-1])
        self._nodes = [KeeperState(*row) for row in nodes]
        self._events += [KeeperState(*row) for row in events]
        return ", ".join(f"{node.name} is {node.reported} (assigned {node.assigned})" for node in self._nodes)

    async def _own_state(self, name: str) -> str:
        if name not in self._services or not self._services[name].is_on:
            return ""
        done = await self._services[name].run("pg_autoctl", "show", "file", "--state", "--contents", "--json")
        match = re.search(r'"current_role": "(\w+)"', done.stdout)
        return match[1] if match else ""

    async def _wait_healthy(self, name: str) -> None:
        """If ``name`` is the first data node, wait until its health check passes.

        pg_auto_failover's own Compose setup waits in the same way, and the tests rely on that.
        """
        if name == self._first:
            await asyncio.sleep(HEALTH_INTERVAL_S)
            await _retry(self._services[name].check_health, None)

    async def _wait_monitor(self, holds: Callable[[], Awaitable[bool]], timeout_s: float | None) -> None:
        async def check() -> None:
            seen = await self._poll_monitor()
            _require(await holds(), seen or "no node has registered")

        await _retry(check, timeout_s)

    async def _wait_sql(self, sql: str, name: str | None = None, timeout_s: float | None = None) -> None:
        async def check() -> None:
            _require(await self._query(sql, name) == "t", f"the query did not return true: {sql}")

        await _retry(check, timeout_s)


def _require(holds: bool, otherwise: str) -> None:
    if not holds:
        raise ClusterError(otherwise)


async def _retry(attempt: Callable[[], Awaitable[object]], timeout_s: float | None) -> None:
    async def unmet() -> str:
        try:
            await attempt()
        except ClusterError as error:
            await asyncio.sleep(LOOK_S)
            return error.message
        return ""

    await wait_for(unmet, timeout_s or TIMEOUT_S, "it")
