"""Proves that standbys are streaming and caught up, before anything disrupts an attached cluster.

Replication statistics are not proof: most are hidden without pg_monitor, and on an idle primary a standby that has
stopped receiving shows no lag. So the primary commits an empty transaction, and a standby must replay it. That test
needs no special privileges.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import psycopg

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.deployment.facts.problem import FactProblem
from outlast._internal.lab.interfaces.base import ClusterView
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.eligibility import Eligibility, ReportsEligibility
from outlast._internal.places.attached.failover_obstacles import obstacles
from outlast._internal.places.attached.host_facts import NodeHosts
from outlast._internal.postgres.servers.failover_cost import WAITED_FOR
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.postgres.servers.views import Connection, fetch_within

REPLAY_S: Final = 5.0
HINT: Final = "check outlast status; repair replication or the manager, or attach the missing standbys"
_POLL_S: Final = 0.02
_MANAGER_POLL_S: Final = 0.5
_SETTLE_MAX_S: Final = 30.0
_BEFORE: Final = (
    "SELECT txid_snapshot_xmax(txid_current_snapshot()), current_setting('recovery_min_apply_delay') <> '0'"
)


class NoCandidateError(UnavailableError):
    """No standby could take over. The action was not started."""

    def __init__(self, message: str, hint: str = HINT) -> None:
        super().__init__(message, hint=hint)
        # If this error were skippable, a suite of drills would skip every drill and pass.
        self.is_skippable = False


@dataclass(slots=True)
class FailoverCandidates:
    """The standbys of a cluster, classified by whether they could take over right now.

    Attributes:
        proven: The standbys that could take over, synchronous ones first.
        failed: The standbys that are faulty, such as by being unhealthy or behind in replay, each with the reason.
        excluded: The standbys that are ruled out for another reason, such as their configuration, each with the
            reason.
        barred: The nodes that the manager would not promote.
        manager_error: Why the manager could not be queried, or "".
        problems: For each standby that is excluded because of errors on its host or in its watchdog, those errors.
    """

    proven: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)
    excluded: dict[str, str] = field(default_factory=dict)
    barred: set[str] = field(default_factory=set)
    manager_error: str = ""
    problems: dict[str, list[FactProblem]] = field(default_factory=dict)

    @property
    def hint(self) -> str:
        """The advice for the user when an action is refused."""
        corrections = (problem.text("correction") for some in self.problems.values() for problem in some)
        return " ".join(dict.fromkeys(corrections)) or HINT

    def rule_out(self, name: str, problems: Sequence[FactProblem]) -> None:
        """Add ``problems`` to the errors that keep a standby from taking over, and mark the standby as excluded."""
        own = self.problems.setdefault(name, [])
        own += problems
        summaries = dict.fromkeys(problem.text("summary") for problem in own)
        self.excluded[name] = f"cannot take over: {', and '.join(summaries)}"

    @property
    def is_any_choice_safe(self) -> bool:
        """Whether every standby that the manager might promote has passed the checks, and so could take over."""
        return self.failed.keys() | self.excluded.keys() <= self.barred

    def refusal(self, target: str | None = None, hit: Collection[str] = ()) -> str:
        """Return why ``target`` could not take over, or "" if it could. A ``target`` of None means any standby.

        Args:
            hit: The targets of a fault, which do not count as candidates.
        """
        if self.manager_error:
            return f"the manager did not report which standbys it can promote ({self.manager_error})"
        if any(target in (None, name) and name not in hit for name in self.proven):
            return ""
        reasons = dict.fromkeys(self.proven, "would be affected too") | self.excluded | self.failed
        if target is not None:
            return f"{target} {reasons.get(target, 'is not an attached standby')}"
        listed = "; ".join(f"{name} {reason}" for name, reason in sorted(reasons.items()))
        if self.problems:
            return f"no failover candidate is left ({listed})"
        return f"no failover candidate is streaming and caught up ({listed or 'no standby is attached'})"


async def find_candidates(
    cluster: AttachedServers, view: ClusterView, *, promotes: bool = True, loses_host: bool = False
) -> FailoverCandidates:
    """Return which standbys could take over from the primary. ``view`` must show the cluster's current state.

    This waits up to REPLAY_S for a standby that is behind.

    Args:
        promotes: Whether the action needs an immediate promotion. If False, errors on a standby's machine
            (``cluster.node_hosts``) are ignored. An asynchronous standby then also qualifies, because the manager has
            time to make that standby synchronous.
        loses_host: Whether the action takes away the primary's entire machine.
    """
    found = FailoverCandidates()
    await _exclude(cluster, view, found, promotes)
    if promotes and isinstance(cluster.node_hosts, NodeHosts) and view.primary:
        for standby in (node for node in cluster.attached.nodes if node.name != view.primary):
            if problems := obstacles(cluster.node_hosts, view.primary, standby, loses_host=loses_host):
                found.rule_out(standby.name, problems)

    async def test(name: str, primary: str) -> None:
        try:
            await _test(cluster, primary, name, found)
        except (psycopg.Error, OSError) as error:
            found.failed[name] = f"could not be checked: {one_line(error)}"

    tests = []
    for node in view.nodes:
        if node.name == view.primary:
            continue
        if node.name in cluster.machines.broken:
            found.failed[node.name] = "has a fault that is not healed yet"
        elif not node.healthy:
            found.failed[node.name] = f"is unhealthy (state: {node.state})"
        elif view.primary is None:
            found.excluded[node.name] = "has no reachable primary"
        else:
            tests.append(test(node.name, view.primary))
    await asyncio.gather(*tests)
    found.proven = sorted(
        set(found.proven) - found.barred - found.excluded.keys(),
        key=lambda name: (view.node(name).sync not in WAITED_FOR, name),
    )
    return found


def eligibility_reporter(cluster: AttachedServers) -> ReportsEligibility | None:
    """Return the cluster's manager, if it reports which nodes it would promote."""
    return next((witness for witness in cluster.witnesses if isinstance(witness, ReportsEligibility)), None)


async def has_known_error(cluster: AttachedServers) -> bool:
    """Return whether a machine or the manager's API shows an error that will not go away by waiting."""
    if cluster.node_hosts and any(problem.is_error for problem in cluster.node_hosts.problems):
        return True
    if manager := eligibility_reporter(cluster):
        # A failed query can be ignored here, because find_candidates reports it before a fault is injected.
        with contextlib.suppress(psycopg.Error, OSError):
            return bool((await manager.eligibility(cluster.attached.nodes)).watchdog_failed)
    return False


async def _exclude(
    cluster: AttachedServers, view: ClusterView, found: FailoverCandidates, promotes: bool
) -> None:
    if (manager := eligibility_reporter(cluster)) is None:
        return
    # Skip nodes with an active fault: they are not candidates anyway, and their API may hang.
    nodes = [
        node for node in cluster.attached.nodes if node.name not in (view.primary, *cluster.machines.broken)
    ]
    managed = {node.name for node in nodes if node.api}
    healthy = {node.name for node in view.nodes if node.healthy and node.name != view.primary}

    def is_settled(state: Eligibility) -> bool:
        allowed = healthy - state.barred - state.watchdog_failed
        ready = allowed - state.absent - (state.asynchronous if promotes else set())
        return not state.absent & managed & healthy and bool(ready or not allowed)

    try:
        state = await manager.eligibility(nodes)
        # After a recovery, wait for the manager to catch up with the servers. Do not wait during a fault, because that
        # would change the drill's timing.
        deadline = deadline_ns(min(scaled(state.settle_s), _SETTLE_MAX_S))
        while not cluster.machines.broken and not is_settled(state) and now_ns() < deadline:
            await asyncio.sleep(_MANAGER_POLL_S)
            state = await manager.eligibility(nodes)
    except (psycopg.Error, OSError) as error:
        if not cluster.machines.broken:  # an active fault may have cut off the manager or its DCS
            found.manager_error = one_line(error) or type(error).__name__
        return
    if promotes:
        found.excluded |= dict.fromkeys(
            state.asynchronous, "is not a synchronous standby, which the manager requires"
        )
    for name in state.barred:
        because = f", because of {state.barred_by[name]}" if name in state.barred_by else ""
        found.excluded[name] = f"is configured never to be promoted{because}"
    for name in sorted(state.watchdog_failed):
        found.rule_out(name, [FactProblem("watchdog-failed", name)])
    for name in state.absent:
        (found.failed if name in managed else found.excluded)[name] = "is not in the manager's member list"
    found.failed |= dict.fromkeys(state.in_maintenance & healthy, "is in maintenance")
    found.barred = found.excluded.keys() | state.absent | state.in_maintenance


async def _test(cluster: AttachedServers, primary: str, name: str, found: FailoverCandidates) -> None:
    async with await cluster.connect(name, timeout_s=scaled(REPLAY_S)) as standby:
        first_unseen, is_delayed = await _row(standby, _BEFORE)
        if is_delayed:
            found.excluded[name] = "delays replay with recovery_min_apply_delay"
            return
        async with await cluster.connect(primary, timeout_s=scaled(REPLAY_S)) as connection:
            (transaction,) = await _row(connection, "SELECT txid_current()")
        if transaction < first_unseen:
            found.failed[name] = f"has transactions that {primary} does not have"
            return
        replayed = (
            f"SELECT pg_is_in_recovery() AND txid_visible_in_snapshot({transaction}, txid_current_snapshot())"
        )
        deadline = scaled_deadline_ns(REPLAY_S)
        while True:
            is_last = now_ns() > deadline
            if await _row(standby, replayed) == (True,):
                found.proven.append(name)
                return
            if is_last:
                found.failed[name] = f"did not replay a new transaction from {primary} within {REPLAY_S:g} s"
                return
            await asyncio.sleep(_POLL_S)


async def _row(connection: Connection, query: str) -> tuple[Any, ...]:
    (row,) = await fetch_within(connection, query, scaled(REPLAY_S))
    return row
