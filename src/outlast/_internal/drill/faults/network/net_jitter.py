"""Jitter: a variable delay, with or without packet reordering."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, Fault, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import LINK_PARAMS, LinkFault
from outlast._internal.drill.faults.network.net_fault import was
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Link, Rule

_ON = (True, "true", "on", "yes")
_OFF = (False, "false", "off", "no")
_COUNT = 100
# How long `judge` aims to send test packets, as a multiple of the jitter. Without `reorder`, the delay takes twice
# the jitter to drift to each new random value, so the packets sample 12 values.
_SPAN_JITTERS = 24
_INTERVAL_MS_MIN, _INTERVAL_MS_MAX = 1.0, 30.0
_SPREAD_SHARE = 0.5


class NetJitter(LinkFault):
    """Adds a delay in the range delay ± jitter.

    Without ``reorder``, the delay varies smoothly and packets keep their order. With it, each packet gets an
    independent, uniformly distributed delay.
    """

    name = "net_jitter"
    about = "add variable network latency (jitter)"
    mechanism = Mechanism.QUEUE
    params = (
        Param("delay_ms", 50, "ms", "mean latency to add"),
        Param("jitter_ms", 25, "ms", "maximum deviation from the mean, uniformly distributed"),
        Param("reorder", False, "", "allow packets to be reordered"),
        *LINK_PARAMS,
    )
    needs = Conditions(jitter_ms=1)

    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        return Conditions(
            delay_ms=float(str(params["delay_ms"])),
            jitter_ms=float(str(params["jitter_ms"])),
            reorder=params["reorder"] in _ON,
        )

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Check that the delays span at least half the jitter and, with ``reorder``, that packets are reordered."""
        asked = rule.conditions
        interval_ms = min(_INTERVAL_MS_MAX, max(_INTERVAL_MS_MIN, asked.jitter_ms * _SPAN_JITTERS / _COUNT))
        measured = await cluster.lab.net.probe(
            link.source,
            link.destination,
            count=_COUNT,
            interval_ms=interval_ms,
            patience_ms=2 * (asked.delay_ms + asked.jitter_ms) + 500,
            port=link.port,
        )
        if not measured.reaches:
            return Effect(None, f"{link}: no probe packets arrived")
        least, most = min(measured.delays_ms), max(measured.delays_ms)
        varies = most - least >= _SPREAD_SHARE * asked.jitter_ms
        evidence = f"{link}: latency is {least:.1f} to {most:.1f} ms{was(was_ms)}"
        if not asked.reorder:
            return Effect(varies, evidence)
        # If the interval between test packets exceeds the jitter, they rarely overtake each other. A lack of
        # reordering is then inconclusive (None).
        overtakes = measured.overtaken > 0 or (None if interval_ms > asked.jitter_ms else False)
        return Effect(
            overtakes if varies else False,
            f"{evidence}, {measured.overtaken} of {measured.sent} probe packets reordered",
        )

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Also reject a ``reorder`` value that is neither true nor false."""
        super().check_params(params)
        if params["reorder"] not in (*_ON, *_OFF):
            raise ConfigError(f"reorder must be true or false, got {params['reorder']!r}")


FAULTS: tuple[Fault, ...] = (NetJitter(),)
