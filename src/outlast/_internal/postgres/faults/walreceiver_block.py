"""Faults that suspend a standby's WAL receiver. Its connection stays open, but it confirms no more WAL.

If that standby is synchronous, commits wait for it, and a fault can cancel a waiting commit. PostgreSQL then reports
success, with a warning that the transaction is committed only locally (PostgreSQL manual, "Planning for High
Availability"). If the commit's session is terminated instead, the commit stands, but the client gets no reply.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import signal
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, StalledError
from outlast._internal.base.timeout_scaling import unscaled
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import (
    Effect,
    End,
    Fault,
    Injection,
    Mechanism,
    Param,
    number,
    of_target,
    pids_of,
)
from outlast._internal.drill.faults.probes import pause_ended, signal_effect
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster, HasLogs, Role
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.faults.servers import host_pids
from outlast._internal.postgres.faults.sql_fault import SqlFault, rows
from outlast._internal.results.history.history import Ending

_RECEIVER: Final = "SELECT pid FROM pg_stat_wal_receiver WHERE pid IS NOT NULL"
_WAITERS: Final = """
SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND backend_type = 'client backend'
"""
CANCELLED: Final = b"canceling wait for synchronous replication due to user request"
_TERMINATED: Final = b"canceling the wait for synchronous replication and terminating connection"
_GATHER_S: Final = 1.0
"""How long to wait after the first commit has blocked, so that other sessions' commits can block too."""


class WalReceiverBlock(SqlFault):
    """Sends SIGSTOP to the targets' WAL receivers."""

    name = "walreceiver_block"
    about = "suspend a standby's WAL receiver, leaving its connection open"
    mechanism = Mechanism.SIGNAL
    on = "one-standby"
    scope = Scope.STANDBY
    heal_powers_on = False

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the pids of the WAL receivers. Raises HostError if a target has none."""
        receivers: dict[str, JSON] = {}
        for target in targets:
            pids = [pid for (pid,) in await rows(cluster, target, _RECEIVER)]
            receivers[target] = list(await host_pids(cluster, target, pids))
            if not receivers[target]:
                raise HostError(f"{target} has no WAL receiver")
        return Injection(self.name, targets, params, {"receivers": receivers})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        await _signal(cluster, injection, signal.SIGSTOP)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that every WAL receiver is in the stopped state."""
        for target in _blocked(injection):
            pids = pids_of(injection, "receivers", target)
            paused = await signal_effect(cluster.lab.hosts[target], pids, "the WAL receiver", pauses=True)
            if not paused.bit:
                return paused
        return Effect(True, f"WAL receiver suspended on {', '.join(_blocked(injection))}")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the WAL receiver has resumed or exited."""
        (target,) = injection.targets
        return await pause_ended(
            cluster.lab.hosts[target], pids_of(injection, "receivers", target), "WAL receiver"
        )

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Send SIGCONT. Replacing a WAL receiver that has exited is left to its server."""
        await _signal(cluster, injection, signal.SIGCONT)


class StatementCancelInSyncWait(WalReceiverBlock):
    """Suspends the WAL receivers of all healthy standbys, and cancels the target's commits that wait for them."""

    name = "statement_cancel_in_sync_wait"
    about = "cancel commits that are waiting for a synchronous standby, so that they succeed without being replicated"
    params: tuple[Param, ...] = (
        Param("commits", 5, "", "minimum number of commits to cancel"),
        Param("wait_s", 5.0, "s", "how long to wait for commits to block on the standby"),
    )
    on = "primary"
    lasts = False  # Healing cannot undo a success that was reported to a client.
    scope = Scope.PRIMARY

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require synchronous replication, and access to the server log to verify the cancellations."""
        if cluster.spec.sync == "off":
            return "commits do not wait for a standby when sync is off"
        return (
            super().unavailable_reason(cluster)
            if isinstance(cluster, HasLogs)
            else "this fault requires access to the server log"
        )

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject a negative ``wait_s``, or fewer than one commit."""
        number(params, "wait_s")
        number(params, "commits", least=1)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the standbys' WAL receivers, and the current sizes of the targets' logs."""
        view = await cluster.view()
        standbys = [
            node.name
            for node in view.nodes
            if node.role in (Role.STANDBY, Role.READ_ONLY) and node.name not in targets and node.healthy
        ]
        blocked = await super().prepare(cluster, tuple(standbys), params, rng)
        ends: dict[str, JSON] = {}
        for target in targets:
            sizes: dict[str, JSON] = {name: _size(path) for name, path in _logs(cluster, target).items()}
            ends[target] = sizes
        return Injection(self.name, targets, params, {**blocked.details, "log_ends": ends})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Suspend the WAL receivers, and cancel waiting commits until at least ``commits`` have been cancelled."""
        await super().act(cluster, injection)
        wanted = number(injection.params, "commits", least=1)
        for target in injection.targets:
            count = 0

            async def too_few(target: str = target) -> str:
                nonlocal count
                count += len(
                    await rows(cluster, target, f"SELECT pg_cancel_backend(pid) FROM ({_WAITERS}) w")
                )
                return "" if count >= wanted else f"{count} of {wanted:g} commits were cancelled"

            await wait_for(
                too_few,
                number(injection.params, "wait_s"),
                f"commits on {target} to block on a synchronous standby",
            )

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Count the cancellation warnings that the server has logged since ``prepare``."""
        count = 0
        for target in injection.targets:
            cancelled = _logged_since(cluster, injection, target, CANCELLED)
            if not cancelled:
                return Effect(
                    False, f"{target}: the server log shows no cancelled wait for synchronous replication"
                )
            count += cancelled
        return Effect(True, f"{plural(count, 'commit')} returned success without confirmation from a standby")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report an end only if none of the standbys' WAL receivers is suspended any more."""
        ends = [
            await WalReceiverBlock.ended(self, cluster, replace(injection, targets=(standby,)))
            for standby in _blocked(injection)
        ]
        return next(iter(ends), None) if all(ends) else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Terminate the WAL receivers, so that their servers start new ones.

        WAL that the primary sent but the receivers did not read is lost with their connections, as in a network
        failure.
        """
        await _signal(cluster, injection, signal.SIGTERM)
        await _signal(cluster, injection, signal.SIGCONT)


class CommitReplyLost(StatementCancelInSyncWait):
    """Makes commits succeed without their clients getting a reply.

    The fault suspends the standbys' WAL receivers so that commits wait, terminates the waiting sessions, and
    resumes the receivers.
    """

    name = "commit_reply_lost"
    about = "close the connections of commits that have succeeded, before their clients get the reply"
    params = (Param("wait_s", 20.0, "s", "how long to wait for a client to commit"),)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject a negative ``wait_s``."""
        number(params, "wait_s")

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Suspend the WAL receivers until a client's commit is waiting, then terminate the waiting sessions.

        Commits that Outlast makes itself, to test whether new connections work, are ignored.
        """
        waiters = f"{_WAITERS} AND query NOT LIKE '%outlast_connections%'"
        await _signal(cluster, injection, signal.SIGSTOP)
        try:
            for target in injection.targets:

                async def no_commit(target: str = target) -> str:
                    return "" if await rows(cluster, target, waiters) else "no commit is waiting"

                # If no commit arrives in time, the ``effective`` method reports that the fault had no effect.
                with contextlib.suppress(StalledError):
                    await wait_for(no_commit, unscaled(number(injection.params, "wait_s")), "a commit")
                    await asyncio.sleep(_GATHER_S)
                    await _terminate(cluster, target, waiters)
        finally:
            await _signal(cluster, injection, signal.SIGCONT)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Count the commits whose termination the server has logged since ``prepare``."""
        count = sum(_logged_since(cluster, injection, target, _TERMINATED) for target in injection.targets)
        if not count:
            return Effect(
                False, f"no commit waited for a standby within {number(injection.params, 'wait_s'):g} s"
            )
        return Effect(True, f"{plural(count, 'commit')} succeeded without a reply to the client")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report completion, because ``act`` has resumed the WAL receivers."""
        return End(Ending.COMPLETED, "")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Resume the WAL receivers, in case Outlast was killed during ``act``."""
        await _signal(cluster, injection, signal.SIGCONT)


async def _terminate(cluster: Cluster, node: str, sessions: str) -> None:
    """Terminate the sessions that a query lists, and wait until they have left it.

    A session that the standby releases before it has handled the signal would still reply to its client.
    """
    signalled = set(await rows(cluster, node, f"SELECT pid, pg_terminate_backend(pid) FROM ({sessions}) w"))

    async def still_waiting() -> str:
        waiting = await rows(cluster, node, sessions)
        return "a session is waiting" if any((pid, True) in signalled for (pid,) in waiting) else ""

    await wait_for(still_waiting, _GATHER_S, "the sessions to end")


def _logged_since(cluster: Cluster, injection: Injection, target: str, message: bytes) -> int:
    ends, count = of_target(injection, "log_ends", target), 0
    for name, path in _logs(cluster, target).items():
        end = ends.get(name) if isinstance(ends, Mapping) else 0
        count += _read_from(path, int(str(end or 0))).count(message)
    return count


async def _signal(cluster: Cluster, injection: Injection, number: signal.Signals) -> None:
    for target in _blocked(injection):
        # Some faults suspend standbys that are not their targets. Such a standby may have been removed from the lab
        # while the fault was active, so its host may be missing.
        host = cluster.lab.hosts.get(target)
        if host is not None and host.is_on:
            await host.signal(number, pids=pids_of(injection, "receivers", target))


def _blocked(injection: Injection) -> list[str]:
    receivers = injection.details["receivers"]
    return list(receivers) if isinstance(receivers, Mapping) else []


def _logs(cluster: Cluster, node: str) -> Mapping[str, Path]:
    assert isinstance(cluster, HasLogs)
    return cluster.log_files(node)


def _size(path: Path) -> int:
    return path.stat().st_size if path.exists() else 0


def _read_from(path: Path, place: int) -> bytes:
    if not path.exists():
        return b""
    with path.open("rb") as file:
        file.seek(place)
        return file.read()


FAULTS: Final[tuple[Fault, ...]] = (WalReceiverBlock(), StatementCancelInSyncWait(), CommitReplyLost())
