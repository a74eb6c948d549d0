"""Latency: every packet is delayed, and packets keep their order."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault
from outlast._internal.drill.faults.network.net_fault import was
from outlast._internal.lab.clusters.zone_links import usual_conditions
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Rule

_COUNT = 20
_BIT_SHARE = 0.9


class NetDelay(LinkFault):
    """Adds a constant delay in each selected direction.

    With both directions, a round trip gains twice the delay.
    """

    name = "net_delay"
    about = "add network latency"
    mechanism = Mechanism.QUEUE
    params = (Param("delay_ms", 100, "ms", "latency to add in each direction"), *LINK_PARAMS)
    needs = Conditions(delay_ms=1)

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        return Conditions(delay_ms=float(str(params["delay_ms"])))

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Check that the median delay exceeds the link's usual minimum by at least 90% of the requested delay."""
        usual = usual_conditions(cluster.spec, link)
        asked_ms = rule.conditions.delay_ms
        measured = await cluster.lab.net.probe(
            link.source, link.destination, count=_COUNT, patience_ms=2 * asked_ms + 500, port=link.port
        )
        if not measured.reaches:
            return Effect(None, f"{link}: no probe packets arrived")
        added_ms = measured.delay_ms - max(0.0, usual.delay_ms - usual.jitter_ms)
        return Effect(
            added_ms >= _BIT_SHARE * asked_ms, f"{link}: latency is {measured.delay_ms:.1f} ms{was(was_ms)}"
        )


FAULTS: tuple[Fault, ...] = (NetDelay(),)
