"""Plans the schedule of a soak, a long run with periodic failovers, from its intervals and the current primary."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config import ClusterSpec, DrillSpec, stored_drill
from outlast._internal.base.config.drill import ENTRIES_MAX
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.checks import validate_checks
from outlast._internal.postgres.workloads.soak_writer import SoakWriterWorkload

NAME: Final = "soak"
ANY_STANDBY: Final = "one-standby"
"""The placeholder that a soak uses instead of the name of the node to promote, if the cluster restricts faults.

It requests a switchover to a standby that the manager chooses, instead of a forced promotion.
"""
DURATION_MIN_S: Final = 60.0
INTERVAL_MIN_S: Final = 1.0
FAILOVER_INTERVAL_MIN_S: Final = 5.0
ALONE_SHARE: Final = 0.4
ALONE_MAX_S: Final = 60.0
"""The longest time for which the writer runs without the read load.

Up to this limit, the writer runs alone for ``ALONE_SHARE`` of the time before the first failover.

That period is the baseline for measuring how much the readers slow the writer down.
"""

PACE_A_CLIENT: Final = 5
"""The highest pace (a multiple of the writer's normal rate) that is assigned to one client."""

_OURS: Final = ("duration", "until", "timeline", "workload", "name")
"""The drill settings that the soak determines itself, and that ``--set`` therefore cannot override."""


@dataclass(frozen=True, slots=True)
class SoakTimes:
    """The timing of a soak. The intervals repeat until the duration is over.

    Attributes:
        pace: A multiplier for the writer's rate. With a high value, a short soak writes as much as a long one.
    """

    duration_s: float = 1800.0
    failover_interval_s: float = 300.0
    validation_interval_s: float = 60.0
    pace: float = 1.0

    @classmethod
    def asked(cls, duration_s: float, failover_interval_s: float, validation_interval_s: float) -> SoakTimes:
        """Validate the times that the user requested. Raises ConfigError with the option that is out of range."""
        times = cls(duration_s, failover_interval_s, validation_interval_s)
        limits = (
            ("--duration", duration_s, DURATION_MIN_S),
            ("--failover-interval", failover_interval_s, FAILOVER_INTERVAL_MIN_S),
            ("--validation-interval", validation_interval_s, INTERVAL_MIN_S),
        )
        for flag, value, least in limits:
            if not least <= value < math.inf:
                raise ConfigError(f"must be at least {least:g} s, got {value:g}", key=flag)
        if (count := len(times.failovers())) > ENTRIES_MAX:
            raise ConfigError(
                f"this interval results in {count:,} failovers, but the maximum is {ENTRIES_MAX:,}",
                key="--failover-interval",
            )
        return times

    def failovers(self) -> tuple[float, ...]:
        """Return the times of the failovers: every multiple of the interval before the end of the soak."""
        return _multiples(self.failover_interval_s, self.duration_s)

    def validations(self) -> tuple[float, ...]:
        """Return the times of the periodic validations. One more validation runs at the end."""
        return _multiples(self.validation_interval_s, self.duration_s)

    def readers_s(self) -> float:
        """Return when the read load starts."""
        return min(ALONE_MAX_S, ALONE_SHARE * min(self.failover_interval_s, self.duration_s))


def _multiples(interval_s: float, until_s: float) -> tuple[float, ...]:
    count = math.ceil(until_s / interval_s) - 1
    return tuple(interval_s * number for number in range(1, count + 1))


def rotation(nodes: Sequence[str], leader: str, count: int) -> tuple[str, ...]:
    """Return the next ``count`` nodes to promote, in round-robin order, starting after ``leader``.

    Raises ConfigError if there is no node to promote.
    """
    others = len(nodes) - (leader in nodes)
    if count and not others:
        raise ConfigError("there is no node to promote", hint="add a standby that is not read-only")
    first = nodes.index(leader) if leader in nodes else -1
    return tuple(nodes[(first + number) % len(nodes)] for number in range(1, count + 1))


def soak_drill(times: SoakTimes, targets: Sequence[str], overrides: Sequence[str] = ()) -> DrillSpec:
    """Return the drill that represents the soak when it is stored and checked. Raises ConfigError.

    Args:
        overrides: The ``--set`` arguments that apply to the drill.
    """
    for text in overrides:
        key = text.partition("=")[0].partition(".")[0]
        if key in _OURS:
            raise ConfigError(
                "cannot be overridden in a soak",
                key=key,
                hint="run `outlast soak --help` to see the available options",
            )
    checks: dict[str, JSON] = {
        "acked_lost": 0,
        "two_writers_s": 0,
        "replicas_equal": True,
        "altered_rows": 0,
        "replay_lag_s": 1,
        "read_errors": 0,
        "write_errors": 0,
        "unplanned_promotions": 0,
    }
    document: dict[str, JSON] = {
        "name": NAME,
        "title": f"Soak: {times.duration_s:g} s of writes and reads, a failover every {times.failover_interval_s:g} s",
        "workload": {"soak-writer": _writer(times.pace), "read-load": {"clients": 1}},
        "timeline": [
            {"at": at_s, "action": "switchover"}
            if target == ANY_STANDBY
            else {"at": at_s, "action": "failover", "params": {"to": target}}
            for at_s, target in zip(times.failovers(), targets, strict=True)
        ],
        "duration": times.duration_s,
        "checks": checks,
        "needs": [*(["switchable"] if targets else []), "has-servers", "has-primary"],
    }
    drill = stored_drill(document, "the soak", overrides)
    if drill.fast_forward:
        raise ConfigError("has no effect in a soak, because no node is powered off", key="fast_forward")
    return drill


def _writer(pace: float) -> dict[str, JSON]:
    if pace == 1:
        return {"clients": 1}
    return {"clients": math.ceil(pace / PACE_A_CLIENT), "rate": f"{pace * SoakWriterWorkload.rate_per_s:g}/s"}


def check_settings(times: SoakTimes, overrides: Sequence[str]) -> None:
    """Raise ConfigError for drill settings that a soak does not allow. This needs no lab."""
    validate_checks(soak_drill(times, ("",) * len(times.failovers()), overrides))


def promotable(spec: ClusterSpec, can_change: bool) -> tuple[str, ...]:
    """Return the nodes that the soak promotes in turn, in order.

    Read-only nodes are included only if ``can_change`` is true, which means that the manager can make them
    eligible for promotion.
    """
    return tuple(node.name for node in spec.nodes if can_change or node.role != "read-only")
