"""Fault: a standby keeps receiving WAL but does not replay it, so its data becomes stale.

An ordinary pause is not enough: from PostgreSQL 14, Patroni resumes replay in its next loop, and the standby quickly
catches up. The fault therefore pauses replay and then sends SIGSTOP to the startup process, which holds no LWLock
while paused. An SQL session keeps requesting the pause, so that the server still reports replay as paused. A promotion
or a shutdown would end an ordinary pause. To imitate that, an agent (a helper process on the host) resumes the startup
process when either is requested. The session and the agent both outlive the Outlast process.
"""

from __future__ import annotations

import random
import signal
from collections.abc import Mapping
from functools import partial
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, of_target, pids_of
from outlast._internal.drill.faults.process.agent_fault import LOG, agents, end_agent
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.faults.servers import host_pids, leave_running
from outlast._internal.postgres.faults.sql_fault import SqlError, SqlFault, one_row, rows
from outlast._internal.results.history.history import Ending

AGAIN_S: Final = 0.05
END_TIMEOUT_S: Final = 5.0
PAUSE_TIMEOUT_S: Final = 10.0

_REPLAY: Final = """
SELECT pg_last_wal_replay_lsn()::text, (SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup')
"""
"""SQL for the replay position and the startup process's pid, which is NULL on a primary."""
_STATE: Final = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_get_wal_replay_pause_state() ELSE 'primary' END"
_STATE_IN_13: Final = """
SELECT CASE
    WHEN NOT pg_is_in_recovery() THEN 'primary'
    WHEN NOT pg_is_wal_replay_paused() THEN 'not paused'
    WHEN (SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup')
        IN ('RecoveryPause', 'RecoveryWalStream', 'RecoveryRetrieveRetryInterval') THEN 'paused'
    ELSE 'pause requested'
END
"""
"""PostgreSQL 13 reports only the request, and pauses at the next record. A wait for that record counts as paused."""
_UNDEFINED_FUNCTION: Final = "42883"
_HOLD: Final = (
    f"DO $$ BEGIN LOOP PERFORM pg_wal_replay_pause(); PERFORM pg_sleep({AGAIN_S}); END LOOP; END $$"
)
_END: Final = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = %s"


class ReplayPause(SqlFault):
    """Pauses WAL replay. The fault is in effect for as long as the standby's replay position does not advance."""

    name = "replay_pause"
    about = "pause WAL replay on a standby while it keeps receiving WAL"
    on = "one-standby"
    probe_s = 1.0
    scope = Scope.STANDBY

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Check that each target is replaying WAL, and find its startup process.

        Also choose a name for the SQL session and the helper process that ``act`` starts, so that ``heal`` can find
        them.
        """
        startup: dict[str, JSON] = {}
        for target in targets:
            state = await _state(cluster, target)
            if state != "not paused":
                raise HostError(f"cannot pause WAL replay on {target}: the replay state is already {state!r}")
            startup[target] = [(await _replay(cluster, target))[1]]
        details: dict[str, JSON] = {"session": f"fault:pause{rng.getrandbits(16):04x}", "startup": startup}
        return Injection(self.name, targets, params, details)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Pause replay, and stop the startup process while it is paused."""
        name = str(injection.details["session"])
        for target in injection.targets:
            pids = pids_of(injection, "startup", target)
            await leave_running(cluster, target, name, _HOLD)
            argv = ["outlast._internal.postgres.faults.host_agents:guard_replay", *map(str, pids)]
            await cluster.lab.hosts[target].spawn(Program(name, argv, LOG, module=True, host_time=False))
            await wait_for(
                partial(_stop_if_paused, cluster, target, pids),
                PAUSE_TIMEOUT_S,
                f"WAL replay on {target} to pause",
            )

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the startup process is stopped, and record the replay position, which must not advance."""
        positions: dict[str, JSON] = {}
        for target in injection.targets:
            positions[target], pid = await _replay(cluster, target)
            if not await _is_stopped(cluster.lab.hosts[target], pid):
                return Effect(False, f"{target} is still replaying WAL")
        evidence = "; ".join(f"{target}: WAL replay is paused at {lsn}" for target, lsn in positions.items())
        return Effect(True, evidence, {"replayed": positions})

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the pause has ended: the startup process is gone, or the replay position has advanced."""
        (target,) = injection.targets
        position, pid = await _replay(cluster, target)
        if pid not in pids_of(injection, "startup", target):
            return End(Ending.RECOVERED, f"{target} was {'promoted' if pid is None else 'restarted'}")
        before = of_target(injection, "replayed", target)
        if position == before:
            return None
        if not await agents(cluster.lab.hosts[target], str(injection.details["session"])):
            return End(Ending.RECOVERED, f"{target} resumed replay for a promotion or a shutdown")
        return End(Ending.LEAKED, f"{target} replayed WAL from {before} to {position}")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Send SIGCONT, end the agent and the session, and resume replay if it is still paused."""
        session = str(injection.details["session"])
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            if not host.is_on:
                continue
            await end_agent(host, session)
            await host.signal(signal.SIGCONT, pids=pids_of(injection, "startup", target))

            async def left(target: str = target) -> str:
                return ", ".join(str(row) for row in await rows(cluster, target, _END, (session,)))

            try:
                await wait_for(left, END_TIMEOUT_S, f"the session {session} on {target} to end")
                state = await _state(cluster, target)
            except HostError:
                if await _is_running(host, pids_of(injection, "startup", target)):
                    raise  # The server is unresponsive and still paused.
                continue  # The server is down, and will replay when it starts.
            if state.startswith("pause"):
                await rows(cluster, target, "SELECT pg_wal_replay_resume()")


async def _state(cluster: Cluster, node: str) -> str:
    """Return the state of replay: "not paused", "pause requested", "paused" or "primary"."""
    try:
        (state,) = await one_row(cluster, node, _STATE)
    except SqlError as error:
        if error.sqlstate != _UNDEFINED_FUNCTION:
            raise
        (state,) = await one_row(cluster, node, _STATE_IN_13)
    return str(state)


async def _replay(cluster: Cluster, node: str) -> tuple[str, int | None]:
    """Return the replay position, and the startup process's pid on the host."""
    position, pid = await one_row(cluster, node, _REPLAY)
    return position, next(iter(await host_pids(cluster, node, [pid])), None)


async def _stop_if_paused(cluster: Cluster, node: str, pids: list[int]) -> str:
    """Stop the startup process if it is paused, and return ""; otherwise return the state of replay."""
    host = cluster.lab.hosts[node]
    state = await _state(cluster, node)
    if state == "paused":
        await host.signal(signal.SIGSTOP, pids=pids)
        state = await _state(cluster, node)
        if state == "paused":
            return ""
        await host.signal(signal.SIGCONT, pids=pids)  # Replay just resumed, so the process may hold a lock.
    return state


async def _is_stopped(host: Host, pid: int | None) -> bool:
    return any(process.pid == pid and process.state in "Tt" for process in await host.processes())


async def _is_running(host: Host, pids: list[int]) -> bool:
    return any(
        process.pid in pids and process.name == "postgres" and process.state != "Z"
        for process in await host.processes()
    )


FAULTS: Final[tuple[Fault, ...]] = (ReplayPause(),)
