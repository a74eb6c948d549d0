"""Duplication: some packets arrive twice."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault, agrees, enough_to_show
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Rule


class NetDuplicate(LinkFault):
    """Duplicates a percentage of packets. Each copy is sent just before its original."""

    name = "net_duplicate"
    about = "duplicate a percentage of network packets"
    mechanism = Mechanism.FILTER
    params = (
        Param("duplicate_percent", 10, "%", "percentage of packets to duplicate in each direction"),
        *LINK_PARAMS,
    )
    needs = Conditions(duplicate_percent=1)

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        return Conditions(duplicate_percent=float(str(params["duplicate_percent"])))

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Check that the number of duplicated datagrams is consistent with the requested percentage."""
        asked = rule.conditions.duplicate_percent
        measured = await cluster.lab.net.probe(
            link.source, link.destination, count=enough_to_show(asked), interval_ms=0.2, port=link.port
        )
        if not measured.reaches:
            return Effect(None, f"{link}: no probe packets arrived")
        return Effect(
            agrees(measured.duplicates, measured.received, asked),
            f"{link}: {measured.duplicates} of {measured.received} probe packets were duplicated",
        )


FAULTS: tuple[Fault, ...] = (NetDuplicate(),)
