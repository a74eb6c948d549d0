"""The capability of a cluster to upgrade its software. See docs/guides/scenarios.md.

The cluster's ``spec`` determines which binaries a node starts. The binaries' major version determines which data
directory the node uses. Every method can be cancelled at any point and may leave nodes stopped. ``resume_upgrade`` then
makes the cluster healthy again.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, runtime_checkable

from outlast._internal.postgres.builds.install import PostgresInstall


@runtime_checkable
class Upgradable(Protocol):
    """A cluster that can change the version of its manager and its servers. All methods raise ClusterError."""

    async def manager_version(self, node: str) -> str:
        """Return the name and version of a node's manager, as it reports them."""
        ...

    async def restart_in_turn(self, primary: str) -> None:
        """Restart each standby with the binaries in ``spec``, then switch over and restart the old primary."""
        ...

    async def convert(self, primary: str, install: PostgresInstall) -> None:
        """Stop all nodes, and upgrade a copy of the primary's data with pg_upgrade. The original is kept."""
        ...

    async def make_subscriber(self, primary: str, install: PostgresInstall) -> str:
        """Rebuild a standby as a logical subscriber that runs ``install``, and return its name once it has all rows."""
        ...

    async def switch_to_subscriber(
        self, primary: str, subscriber: str, install: PostgresInstall, commit: Callable[[], None]
    ) -> None:
        """Swap the roles of the primary and the subscriber.

        Args:
            install: The PostgreSQL installation that the subscriber runs.
            commit: A function that records ``install`` in the cluster's ``spec``. It is called once the subscriber
                has caught up.
        """
        ...

    async def resume_upgrade(self, primary: str) -> None:
        """Start all nodes with the binaries in ``spec``, and re-clone nodes whose data does not match them.

        It is safe to repeat this call.

        Args:
            primary: The node that was the primary when the upgrade began.
        """
        ...
