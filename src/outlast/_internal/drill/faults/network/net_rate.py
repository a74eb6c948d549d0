"""A bandwidth limit on a host's links.

Excess packets wait in a queue, which holds about 0.2 s of traffic and at least ten packets. When the queue is full,
further packets are dropped.
"""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Rule

_SLOW_KBIT = 1000  # below this rate, probe with small datagrams so that enough of them arrive
_PACKETS_TO_COUNT = 20
_DURATION_MS_MIN, _DURATION_MS_MAX = 1000.0, 4000.0
_OVER_SHARE = 1.2  # allow 20% over the limit, because packets arrive in bursts on a busy machine


class NetRate(LinkFault):
    """Limits bandwidth separately for each link and each selected direction."""

    name = "net_rate"
    about = "limit network bandwidth"
    mechanism = Mechanism.BANDWIDTH
    params = (Param("rate_kbit", 1000, "kbit/s", "bandwidth limit per link, in each direction"), *LINK_PARAMS)
    needs = Conditions(rate_kbit=1000)

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        return Conditions(rate_kbit=int(str(params["rate_kbit"])))

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Send as fast as possible, and check that the throughput exceeds the limit by no more than 20%.

        The throughput may be below the limit, because the probe shares the link with other traffic.
        """
        asked = rule.conditions.rate_kbit
        size = 200 if asked < _SLOW_KBIT else 1400
        needed_ms = 2 * _PACKETS_TO_COUNT * (size + 42) * 8 / asked
        measured = await cluster.lab.net.probe_rate(
            link.source,
            link.destination,
            duration_ms=min(_DURATION_MS_MAX, max(_DURATION_MS_MIN, needed_ms)),
            size_bytes=size,
            port=link.port,
        )
        if not measured.rate_kbit:
            return Effect(None, f"{link}: no data arrived")
        return Effect(
            measured.rate_kbit <= _OVER_SHARE * asked,
            f"{link}: measured {measured.rate_kbit:,.0f} kbit/s with a limit of {asked:,} kbit/s",
        )


FAULTS: tuple[Fault, ...] = (NetRate(),)
