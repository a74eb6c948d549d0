"""The hosts of a standby site, as a cluster of their own in the main site's lab."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.places.as_written.running.cluster import StackCluster, summary_of

SITE_CLIENT: Final = "client-2"
"""The host from which the standby site's clients connect."""
_LEADERS: Final = ("Leader", "Standby Leader", "Promoted")


class SiteStack(StackCluster):
    """A standby site. Its differences belong to the main site, whose spec is the lab's."""

    def __init__(self, main: StackCluster, spec: ClusterSpec) -> None:
        super().__init__(main.lab, spec)
        self._main = main

    def add_differences(self, added: Iterable[LabDifference]) -> None:
        self._main.add_differences(added)

    async def leader(self, down: Collection[str] = ()) -> str | None:
        """Return the node that the DCS names as the leader. Raises ClusterError."""
        nodes = {self.facts["hosts"][node.name]["member"]: node.name for node in self.spec.nodes}
        asked = next(node for node in nodes.values() if node not in down)
        done = await self.patronictl(asked, "list", "--format", "json")
        try:
            leaders = [member["Member"] for member in json.loads(done.stdout) if member["Role"] in _LEADERS]
        except (ValueError, KeyError, TypeError) as error:
            raise ClusterError(f"patronictl on {asked} lists no members: {summary_of(done)}") from error
        return nodes.get(leaders[0]) if leaders else None
