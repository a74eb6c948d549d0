"""Decides in which order a running cluster can take a change of its files.

A hot standby does not start, and does not go on replaying, while one of ``STANDBY_LIMITS`` is lower than on its
primary. Source: PostgreSQL manual, "Hot Standby", "Administrator's Overview".
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, Literal

from outlast._internal.base.wording import joined
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.key_spaces import NOT_HOST_BY_HOST, moved_keys
from outlast._internal.deployment.model.parameters import STANDBY_LIMITS, ServerParameters

NO_STEPS: Final = "Outlast has no safe steps for a running cluster."
RestartRound = Literal["standbys", "primary"]


@dataclass(frozen=True, slots=True)
class RolloutOrder:
    """How a change reaches a running cluster.

    Attributes:
        rising: The new value of each limit that rises on some node.
        falling: The new value of each limit that falls on some node.
        obstacle: Why no order of hosts is safe, or None. The other fields then mean nothing.
    """

    rising: Mapping[str, int] = field(default_factory=dict)
    falling: Mapping[str, int] = field(default_factory=dict)
    obstacle: str | None = None

    @property
    def changes_limits(self) -> bool:
        return bool(self.rising or self.falling)

    @property
    def rounds(self) -> tuple[RestartRound, ...]:
        """The servers to restart, in order. A round before the primary's must keep the old values of ``falling``."""
        if not self.falling:
            return ("standbys", "primary")
        if not self.rising:
            return ("primary", "standbys")
        return ("standbys", "primary", "standbys")

    @property
    def warning(self) -> str | None:
        """What to print instead of general steps that restart the standbys first, or None if those are safe."""
        if self.obstacle:
            return f"{NO_STEPS} {self.obstacle}"
        if not self.falling:
            return None
        fall = f"lower {joined(list(self.falling))}, and restart the primary first and then the standbys"
        rise = f"raise {joined(list(self.rising))}, and restart the standbys and then the primary"
        plan = (
            f"Make two changes. First {rise}. Then {fall}"
            if self.rising
            else f"In a change of its own, {fall}"
        )
        return f"{NO_STEPS} A standby cannot start with a lower limit than its primary. {plan}."


def rollout_order(before: Deployment, after: Deployment) -> RolloutOrder:
    """Return the order in which the hosts can go from one set of files to another. Raises ConfigError."""
    if move := moved_keys(before, after):
        return RolloutOrder(obstacle=f"This change moves Patroni's keys {move}. {NOT_HOST_BY_HOST}")
    rising: dict[str, int] = {}
    falling: dict[str, int] = {}
    for name in STANDBY_LIMITS:
        old, new = _limits(before, name), _limits(after, name)
        if left_behind := sorted(_below_highest(new) - _below_highest(old)):
            return RolloutOrder(
                obstacle=f"This change leaves {name} lower on {joined(left_behind)} than on another node, and a "
                "standby cannot run with a lower value than its primary. Use the same value on all nodes."
            )
        for host in old.keys() & new.keys():
            if new[host] > old[host]:
                rising[name] = max(new.values())
            elif new[host] < old[host]:
                falling[name] = max(new.values())
    return RolloutOrder(rising, falling)


def _limits(deployment: Deployment, name: str) -> dict[str, int]:
    """Return a limit's effective value on each host whose server replicates."""
    patroni = deployment.patroni
    settings = {host: server.parameters for host, server in deployment.plain_servers.items()}
    settings |= {service.host.name: patroni.parameters_on(service) for service in patroni.services}
    limits = {}
    for host, own in settings.items():
        value = ServerParameters(own).number(name)
        if value is not None and host not in deployment.witness_hosts:
            limits[host] = int(value)
    return limits


def _below_highest(limits: Mapping[str, int]) -> set[str]:
    highest = max(limits.values(), default=0)
    return {host for host, value in limits.items() if value < highest}
