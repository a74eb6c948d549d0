"""The capability of a cluster to move to other programs. See docs/guides/scenarios.md.

Its ``spec`` says which programs a node starts, and so which data count: those of that major version. Every method may
be cancelled anywhere and may leave nodes stopped; ``resume_upgrade`` then makes the cluster whole.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, runtime_checkable

from outlast.plugins.postgres.builds.install import PostgresInstall


@runtime_checkable
class Upgradable(Protocol):
    """Can change the version of its manager and its servers. All methods raise ClusterError."""

    async def manager_version(self, node: str) -> str:
        """Return the name and version of a node's manager, as it reports them."""
        ...

    async def restart_in_turn(self, primary: str) -> None:
        """Restart each standby on the specified programs, then the primary after a switchover."""
        ...

    async def convert(self, primary: str, install: PostgresInstall) -> None:
        """Stop all nodes and make a copy of the primary's data with pg_upgrade; the original stays."""
        ...

    async def make_subscriber(self, primary: str, install: PostgresInstall) -> str:
        """Rebuild a standby as a logical subscriber that runs install, and return its name once it has all rows."""
        ...

    async def switch_to_subscriber(
        self, primary: str, subscriber: str, install: PostgresInstall, commit: Callable[[], None]
    ) -> None:
        """Have the two change places.

        install: what the subscriber runs. commit: puts that into ``spec``; it is called once the subscriber has all.
        """
        ...

    async def resume_upgrade(self, primary: str) -> None:
        """Start all nodes on the specified programs, and clone those with other data; safe to call again.

        primary: the node that was primary when the upgrade began.
        """
        ...
