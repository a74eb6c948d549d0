"""The ``net_loss`` fault, which drops a percentage of network packets."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault, agrees, enough_to_show
from outlast._internal.lab.clusters.zone_links import usual_conditions
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Rule


class NetLoss(LinkFault):
    """Drops each packet independently, with a fixed probability."""

    name = "net_loss"
    about = "drop a percentage of network packets"
    mechanism = Mechanism.FILTER
    params = (Param("loss_percent", 10, "%", "percentage of packets to drop in each direction"), *LINK_PARAMS)
    needs = Conditions(loss_percent=1)

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        return Conditions(loss_percent=float(str(params["loss_percent"])))

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Check that the measured loss is consistent with the requested loss plus the link's usual loss."""
        asked = rule.conditions.loss_percent
        asked += usual_conditions(cluster.spec, link).loss_percent * (1 - asked / 100)
        measured = await cluster.lab.net.probe(
            link.source, link.destination, count=enough_to_show(asked), interval_ms=0.2, port=link.port
        )
        lost = measured.sent - measured.received
        evidence = f"{link}: {measured.loss_percent:.1f}% of {measured.sent} probe packets were lost"
        return Effect(agrees(lost, measured.sent, asked), evidence)


FAULTS: tuple[Fault, ...] = (NetLoss(),)
