"""What ``tune`` knows of each manager: the setting that decides how patient it is, and its rule for stalls."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Final

from outlast.config import ClusterSpec
from outlast.errors import UnavailableError
from outlast.plugins.patroni import settings as patroni
from outlast.plugins.pg_auto_failover import settings as pgaf
from outlast.plugins.pgpool import settings as pgpool
from outlast.plugins.repmgr import settings as repmgr
from outlast.systems.base import OutageModel

Timing = tuple[str, ...]
"""Settings as ``key=value`` texts."""


@dataclass(frozen=True, slots=True)
class Knob:
    """How a manager is tuned.

    steps: from the least patient to the most. timing: the settings of a step, for a cluster. rule_s: by the manager's
    documentation, the longest stall of the primary that is surely forgiven, and the longest that may be. in_force: all
    time-outs of a cluster by the manager's own names, those that come from the profile too.
    """

    steps: range
    timing: Callable[[ClusterSpec, int], Timing]
    rule_s: Callable[[ClusterSpec], tuple[float, float]]
    model: Callable[[ClusterSpec], OutageModel]
    in_force: Callable[[ClusterSpec], Mapping[str, int]]


def _patroni_timing(spec: ClusterSpec, ttl: int) -> Timing:
    """The longest retry_timeout that ttl allows costs no outage, and forgives the DCS most."""
    loop_wait = min(patroni.timing(spec).loop_wait, ttl // 2)
    return (
        f"patroni.ttl={ttl}",
        f"patroni.loop_wait={loop_wait}",
        f"patroni.retry_timeout={(ttl - loop_wait) // 2}",
    )


def _patroni_rule(spec: ClusterSpec) -> tuple[float, float]:
    """The leader renews its key every loop_wait, and another node takes an expired one in its next round."""
    timing = patroni.timing(spec)
    return timing.ttl - timing.loop_wait, timing.ttl + timing.loop_wait


def _pgaf_rule(spec: ClusterSpec) -> tuple[float, float]:
    """Keepers report once a second, and the monitor decides when one does."""
    return max(0, pgaf.pace(spec)["node_considered_unhealthy_timeout"] / 1000 - 1), pgaf.detection_s(spec) + 1


def _pgpool_rule(spec: ClusterSpec) -> tuple[float, float]:
    """A stall must last into the last retry of a health check."""
    checks = pgpool.pace(spec)
    retries_s = checks.retries * (checks.timeout_s + checks.delay_s)
    return retries_s, checks.period_s + retries_s + checks.timeout_s


def _repmgr_rule(spec: ClusterSpec) -> tuple[float, float]:
    """A stall must outlast a ping and all attempts to reconnect, each of which waits for connect_timeout."""
    look_s, attempts, pause_s = repmgr.timing(spec).values()
    connect_s = repmgr.connect_timeout_s(spec)
    last_s = attempts * connect_s + (attempts - 1) * pause_s
    return last_s, look_s + last_s + connect_s


KNOBS: Final[Mapping[str, Knob]] = {
    "patroni": Knob(
        range(20, 601),
        _patroni_timing,
        _patroni_rule,
        patroni.outage_model,
        lambda spec: asdict(patroni.timing(spec)),
    ),
    "pg_auto_failover": Knob(
        range(3, 601),
        lambda _spec, seconds: (
            f"pg_auto_failover.node_considered_unhealthy_timeout={seconds * 1000}",
            f"pg_auto_failover.network_partition_timeout={seconds}",
        ),
        _pgaf_rule,
        pgaf.outage_model,
        lambda spec: {name: pgaf.pace(spec)[name] for name in pgaf.FAST},
    ),
    "pgpool": Knob(
        range(1, 201),
        lambda _spec, retries: (f"pgpool.health_check_max_retries={retries}",),
        _pgpool_rule,
        pgpool.outage_model,
        pgpool.health_checks,
    ),
    "repmgr": Knob(
        range(1, 201),
        lambda _spec, attempts: (f"repmgr.reconnect_attempts={attempts}",),
        _repmgr_rule,
        repmgr.outage_model,
        repmgr.timing,
    ),
}


def knob_of(spec: ClusterSpec) -> Knob:
    """Return how a cluster's manager is tuned. Raises UnavailableError."""
    if spec.system not in KNOBS:
        raise UnavailableError(
            f"{spec.system} has no manager to tune", hint=f"choose from: {', '.join(KNOBS)}"
        )
    return KNOBS[spec.system]


def timings_within(
    rto_s: float, cluster: Callable[[Sequence[str]], ClusterSpec], fixed: Sequence[str] = ()
) -> list[Timing]:
    """Return the least patient timing, and the most patient one whose model of an outage stays within rto_s.

    cluster: returns the cluster with a timing. fixed: settings that stay as they are; with the deciding one among
    them there is only one timing. Raises UnavailableError.
    """
    spec, own = cluster(()), {text.partition("=")[0]: text for text in fixed}
    knob = knob_of(spec)
    if (deciding := knob.timing(spec, knob.steps[0])[0].partition("=")[0]) in own:
        return [(own[deciding],)]
    timings = [
        tuple(own.get(text.partition("=")[0], text) for text in knob.timing(spec, step))
        for step in knob.steps
    ]
    legal = bisect_right(timings[:-1], False, key=lambda timing: not patroni.illegal_timing(cluster(timing)))
    fitting = bisect_right(timings, rto_s, key=lambda timing: knob.model(cluster(timing)).outage_s)
    return [timings[place] for place in sorted({legal, max(legal, fitting - 1)})]
