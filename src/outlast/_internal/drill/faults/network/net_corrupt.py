"""Packet corruption: some packets arrive with one bit flipped.

Checksums are not updated, so the receiver's kernel detects the error and drops the packet. A real network behaves much
the same way: the 16-bit checksum misses about one in 65,536 randomly corrupted packets.
"""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault, agrees, enough_to_show
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Rule


class NetCorrupt(LinkFault):
    """Flips one random bit after the IP header in a percentage of packets."""

    name = "net_corrupt"
    about = "flip a bit in a percentage of network packets"
    mechanism = Mechanism.QUEUE
    params = (
        Param("corrupt_percent", 5, "%", "percentage of packets to corrupt in each direction"),
        *LINK_PARAMS,
    )
    needs = Conditions(corrupt_percent=1)

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        return Conditions(corrupt_percent=float(str(params["corrupt_percent"])))

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Check that the receiver counts checksum errors, and that the expected share of datagrams is missing.

        The kernel may drop a datagram with a corrupted UDP header without counting a checksum error. The share of
        corrupted datagrams is therefore measured by how many are missing.
        """
        asked = rule.conditions.corrupt_percent
        measured = await cluster.lab.net.probe(
            link.source,
            link.destination,
            count=enough_to_show(asked),
            interval_ms=0.2,
            port=link.port,
            size_bytes=1000,
        )
        evidence = f"{link}: {measured.corrupted} of {measured.sent} probe packets had a bad checksum"
        if measured.corrupted == 0:
            return Effect(None if agrees(0, measured.sent, asked) is None else False, evidence)
        return Effect(agrees(measured.sent - measured.received, measured.sent, asked), evidence)


FAULTS: tuple[Fault, ...] = (NetCorrupt(),)
