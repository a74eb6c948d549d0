"""The base class of clusters whose members elect a leader among themselves.

Reports use PostgreSQL's vocabulary for all systems: the leader is called the ``primary``, each follower a
``standby``, the Raft term the timeline, and the commit index the LSN. A subclass defines how to probe a member,
start it, and transfer leadership.
"""

from __future__ import annotations

from abc import abstractmethod
from typing import Protocol, runtime_checkable

from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.base.errors import ClusterError, StalledError
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.members import MOVE_TIMEOUT_S, MemberCluster, newest_leader
from outlast._internal.lab.interfaces.wait import wait_for, wait_for_successor
from outlast._internal.results.history.history import NodeContent


class ConsensusCluster(MemberCluster):
    """A cluster whose members reach consensus with Raft. It needs neither a manager nor a separate DCS."""

    majority_commits = True

    @abstractmethod
    async def start_server(self, node: NodeSpec) -> None:
        """Start a member's process. Its host is already powered on."""

    @abstractmethod
    async def transfer(self, leader: NodeSpec, target: NodeSpec) -> None:
        """Ask the leader to transfer leadership to ``target``. Raises OSError or ClusterError."""

    @abstractmethod
    async def takes_writes(self) -> str:
        """Return "" if a majority confirms a leader, or else a description of the current state."""

    @abstractmethod
    async def content(self, node: str, position: int) -> NodeContent | None:
        """Return the data that a member holds, or None if it has not yet applied the log up to index ``position``."""

    async def start_process(self, node: NodeSpec, process: str) -> None:
        """Start the server, which is a member's only process."""
        await self.start_server(node)

    async def dcs_leader(self) -> str | None:
        """Return this cluster's leader. The cluster has no separate DCS, so it counts as its own DCS."""
        return await self.primary()

    async def leader_record(self) -> str | None:
        """Return the member that a majority of members name as the leader of the same Raft term, or else None."""
        looks = [look for look in (await self._looks()).values() if look is not None and look.leader]
        votes: dict[tuple[str, int], int] = {}
        for look in looks:
            votes[look.leader, look.term] = votes.get((look.leader, look.term), 0) + 1
        most = len(self.spec.nodes) // 2
        return next((leader for (leader, _), count in votes.items() if count > most), None)

    async def position(self) -> int:
        """Return the leader's commit index. Raises ClusterError if there is no leader."""
        looks = await self._looks()
        primary = newest_leader(looks)
        look = looks[primary] if primary else None
        if look is None:
            raise ClusterError("the cluster has no leader")
        return look.committed

    async def switchover(self, target: str | None) -> str:
        """Transfer leadership to ``target``, by default the first healthy follower, and return the new leader."""
        view = await self.view()
        leader = view.primary
        if leader is None:
            raise ClusterError("cannot switch over: the cluster has no leader", hint="check outlast status")
        if target == leader:
            raise ClusterError(f"{target} is already the leader")
        followers = [node.name for node in view.nodes if node.healthy and node.name != leader]
        to = target or next(iter(followers), None)
        if to is None or to not in followers:
            raise ClusterError(
                (
                    f"cannot switch over: {to} is not a healthy follower"
                    if to
                    else "cannot switch over: no follower is healthy"
                ),
                hint="check outlast status",
            )
        try:
            await self.transfer(self.node(leader), self.node(to))
        except OSError as error:
            # A live leader responds only after the transfer, so a timeout from a live leader means a stalled
            # transfer.
            if isinstance(error, TimeoutError) and await self._look(self.node(leader)) is not None:
                raise StalledError(f"{leader} did not finish transferring leadership to {to}") from error
            raise ClusterError(f"{leader} did not respond: {error}") from error
        return await wait_for_successor(self.leader_record, leader, MOVE_TIMEOUT_S, "leader")

    async def failover(self, target: str | None) -> str:
        """Wait for an election, transfer leadership to ``target`` if another member won, and return the leader.

        If ``target`` is None, leadership is transferred to the first healthy follower.
        """

        async def nobody() -> str:
            return "" if await self.leader_record() else "no member is recognized as leader by a majority"

        await wait_for(nobody, MOVE_TIMEOUT_S, "the members to elect a leader")
        leader = await self.leader_record()
        if leader is None or leader == target:
            return leader or str(target)
        return await self.switchover(target)


@runtime_checkable
class HasSeparateDcs(Protocol):
    """A cluster that runs its DCS on dedicated hosts."""

    def dcs_cluster(self) -> Cluster:
        """Return the DCS as a cluster in the same lab. Raises UnavailableError if the DCS is too small to test."""
        ...
