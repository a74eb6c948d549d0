"""Shows that a standby replays a new write of the primary."""

from __future__ import annotations

from dataclasses import dataclass

from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.tour import Markers


@dataclass(slots=True)
class ReplayProbe:
    """Looks on a node for a marker that was committed on the primary.

    Attributes:
        evidence: The row that came back, or "" unless the latest probe found it on a healthy standby.
    """

    cluster: Cluster
    markers: Markers
    node: str
    primary: str
    marker: int
    evidence: str = ""

    async def trouble(self) -> str | None:
        """Return why the node is not a healthy standby that has the marker, or None."""
        self.evidence = ""
        view = await self.cluster.view()
        if self.node in view.primaries:
            return "it runs as a second primary"
        if not view.node(self.node).healthy:
            return f'its state is "{view.node(self.node).state}"'
        if not await self.markers.is_on(self.node, self.marker):
            return "it does not replay new writes"
        self.evidence = f"the marker row {self.marker}, committed on {self.primary}, reached {self.node}"
        return None
