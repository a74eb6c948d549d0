"""The methods that ``GroupService`` had in earlier releases."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from raftlog.groups.coordinator import Coordinator
from raftlog.groups.events import Heartbeat
from raftlog.store.consumer_groups import NO_GENERATION, Committed


class ReleasedGroupService:
    """A mixin of ``GroupService``."""

    current: Callable[..., Coordinator | None]
    commit_offsets: Callable[..., Awaitable[str]]

    async def commit(
        self,
        group: str,
        sender: Heartbeat | None = None,
        offsets: dict[tuple[str, int], Committed] | None = None,
        *,
        member: Heartbeat | None = None,
    ) -> str:
        """Commit offsets. Return the error, or "" for none.

        Args:
            sender: The group member, or None for a consumer that assigns partitions to itself.
            member: The name of ``sender`` in release 0.2.
        """
        if offsets is None or (sender and member):
            raise TypeError("commit() takes offsets, and either sender or member")
        sender = sender or member or Heartbeat("", None, NO_GENERATION, commits=True)
        return await self.commit_offsets(group, sender, offsets)

    def listed(self) -> dict[str, tuple[str, str]]:
        """Return the protocol type and the state of each group that this node coordinates, by name."""
        coordinator = self.current()
        if coordinator is None:
            return {}
        views = {name: coordinator.view(name) for name in coordinator.names()}
        return {name: (view.group.protocol_type, view.phase.value) for name, view in views.items() if view}
