"""A black hole: TCP connections still open, but the data on them is dropped.

By default, only the data that the target sends is dropped. Handshakes and pure ACKs pass, so a peer's kernel sees a
live connection, while the peer's application receives nothing. Only an application-level timeout detects this state.
"""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import CUT, Conditions, Link, Packets, Rule

_PATIENCE_MS = 300.0


class NetBlackhole(LinkFault):
    """Drops TCP segments that carry data. The ``ports`` parameter can restrict this to one server on the target."""

    name = "net_blackhole"
    about = "let TCP connections open, but drop all their data"
    mechanism = Mechanism.FILTER
    params = tuple(
        Param(
            "direction", "out", "", "data to drop: out (sent by the target), in (sent to the target) or both"
        )
        if param.name == "direction"
        else param
        for param in LINK_PARAMS
    )
    packets = Packets.DATA

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        """Drop every matching packet. ``packets`` restricts the match to data segments."""
        return CUT

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Verify the fault by connecting from the link's destination to the link's source.

        The fault should drop the source's replies. It has taken effect if the handshake succeeds and no response
        arrives.
        """
        conversation = await cluster.lab.net.converse(
            link.destination, link.source, patience_ms=_PATIENCE_MS, port=link.port
        )
        if conversation.connect_ms is None:
            return Effect(None, f"{link}: cannot connect")
        if conversation.answer_ms is not None:
            return Effect(False, f"{link}: responded in {conversation.answer_ms:.1f} ms")
        return Effect(
            True,
            f"{link}: connected in {conversation.connect_ms:.1f} ms, but no response within {_PATIENCE_MS:.0f} ms",
        )


FAULTS: tuple[Fault, ...] = (NetBlackhole(),)
