"""Slow close: data flows normally, but the peer learns late that a connection has been closed."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Packets, Rule

_BIT_SHARE = 0.9


class NetSlowClose(LinkFault):
    """Delays TCP segments that have the FIN flag. Any data in the same segment is delayed with it."""

    name = "net_slow_close"
    about = "delay the closing of TCP connections"
    mechanism = Mechanism.QUEUE
    params = (
        Param("delay_ms", 1000, "ms", "delay before the peer sees that a connection was closed"),
        *LINK_PARAMS,
    )
    needs = Conditions(delay_ms=1)
    packets = Packets.CLOSE

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        """Delay every matching packet. ``packets`` restricts the match to FIN segments."""
        return Conditions(delay_ms=float(str(params["delay_ms"])))

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Check that a FIN is delayed on the link. The link's destination connects, and its source then closes."""
        asked_ms = rule.conditions.delay_ms
        conversation = await cluster.lab.net.converse(
            link.destination, link.source, patience_ms=2 * asked_ms + 500, port=link.port
        )
        if conversation.connect_ms is None or conversation.close_ms is None:
            return Effect(None, f"{link}: could not open and close a probe connection")
        return Effect(
            conversation.close_ms >= _BIT_SHARE * asked_ms,
            f"{link}: the peer saw the connection close after {conversation.close_ms:.0f} ms",
        )


FAULTS: tuple[Fault, ...] = (NetSlowClose(),)
