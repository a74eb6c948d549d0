"""The ``Fault`` base class, and the types that describe an injection and its outcome.

A fault goes through these stages:

- ``prepare`` inspects the cluster and returns a plan, an ``Injection``, which is plain data.
- ``act`` injects the fault.
- ``effective`` probes the target to verify that the fault took effect.
- ``ended`` is polled for as long as the fault should be active.
- ``heal`` undoes the fault.

The injection is written to the journal (``journal.py``) between ``prepare`` and ``act``. If Outlast is
cancelled or killed in the middle of ``act``, another process can therefore still heal the fault.
"""

from __future__ import annotations

import contextlib
import random
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import cast

from outlast._internal.base.documents import JSON, Documented
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.unavailable import MayBeUnavailable
from outlast._internal.base.units import as_number, as_switch, parse_duration_s, parse_size_bytes
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.features import FeatureKind
from outlast._internal.results.history.history import Ending


@dataclass(frozen=True, slots=True)
class Param:
    """A parameter of a fault.

    Attributes:
        unit: A unit such as ``s``, ``ms``, ``%`` or ``bytes``, or "" for a string, a flag or a plain number.
        about: A short description for the user.
    """

    name: str
    default: JSON
    unit: str
    about: str

    def parse(self, value: JSON) -> JSON:
        """Convert a string such as ``"1m30s"``, ``"10%"`` or ``"yes"`` to this parameter's type and unit.

        Any other value is returned unchanged, for the fault's ``check_params`` to validate.
        """
        if not isinstance(value, str) or not isinstance(self.default, int | float):
            return value
        if isinstance(self.default, bool):
            return cast("JSON", as_switch(value))
        plain = as_number(value.removesuffix("%") if self.unit == "%" else value)
        if isinstance(plain, int | float):
            return plain
        with contextlib.suppress(ValueError):
            if self.unit == "bytes":
                return parse_size_bytes(value)
            if self.unit in ("s", "ms"):
                seconds = parse_duration_s(value.removeprefix("-")) * (-1 if value.startswith("-") else 1)
                amount = round(seconds * (1000 if self.unit == "ms" else 1), 9)
                return int(amount) if amount.is_integer() else amount
        return value


@dataclass(frozen=True, slots=True)
class Injection(Documented):
    """One occurrence of a fault. ``details`` holds the data that is needed to verify and heal it."""

    fault: str
    targets: tuple[str, ...]
    params: Mapping[str, JSON] = field(default_factory=dict)
    details: Mapping[str, JSON] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Effect:
    """The result of verifying a fault.

    Attributes:
        bit: Whether the fault took effect, or None if that is unknown.
        words: The evidence, as text for the user.
        measured: Values to add to the injection's details, for ``Fault.ended`` to compare with.
    """

    bit: bool | None
    words: str
    measured: Mapping[str, JSON] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class End:
    """Why a fault ended, with the evidence and, if it is known, the time."""

    ending: Ending
    evidence: str
    at_ns: int | None = None


class Mechanism(StrEnum):
    """The main mechanism that a fault uses."""

    SIGNAL = "signal"  # signals sent to processes on a host
    AGENT = "agent"  # a helper program that runs on the target host until it is stopped
    POWER = "power"  # powering a host off, by killing its init
    CABLE = "cable"  # disconnecting a host's network link
    DISK = "disk"  # a file system on a loop device
    CGROUP = "cgroup"  # kernel limits on memory or disk I/O
    CLOCK = "clock"  # a host's own wall clock
    FILTER = "filter"  # nftables rules that drop or duplicate packets
    QUEUE = "queue"  # packets delayed or corrupted by a lab process, or delayed by netem
    BANDWIDTH = "bandwidth"  # HTB traffic classes
    SOCKET = "socket"  # TCP connections destroyed through the kernel
    SQL = "sql"  # SQL statements sent to a server
    FILE = "file"  # files changed or deleted directly, bypassing the server
    CERTIFICATE = "certificate"  # a certificate replaced while a server is running
    UPGRADE = "upgrade"  # different server binaries that take over a cluster's data
    MANAGER = "manager"  # an operator's request, as to the cluster manager or Kubernetes


class Fault(MayBeUnavailable[Cluster], ABC):
    """The base class of all faults.

    ``prepare`` plans an injection, Outlast records the plan in the journal, and then ``act`` performs it.

    Attributes:
        name: The fault's name, such as ``process_kill``.
        about: A one-sentence description.
        on: The default target.
        lasts: True if the fault continues until it is healed, like a pause. False for a one-off event, like a
            kill. Both kinds are healed.
        probe_s: The minimum time between two calls of ``ended`` for one target.
        scope: The kinds of host that the fault applies to. Other targets are rejected before a lab starts.
        heal_powers_on: Whether healing may power a target on. If so, healing may have to wait while another fault
            keeps that target powered off.
        keeps_power_off: Whether the targets stay powered off until the fault is healed. ``--fast-forward`` can then
            skip the wait for the cluster's timeouts.
        needs_servers: Whether the commands ``chaos`` and ``search`` pick this fault only for systems that have
            PostgreSQL servers (``HasServers``).
    """

    name: str
    about: str
    mechanism: Mechanism
    params: tuple[Param, ...] = ()
    on: str = "primary"
    lasts: bool = True
    scope: Scope = Scope.MEMBERS
    probe_s: float = 0.2
    heal_powers_on: bool = True
    keeps_power_off: bool = False
    needs_servers: bool = False
    destroyed_features: tuple[FeatureKind, ...] = ()
    """The features, such as logical slots, that this fault breaks on purpose. They need not work after the run."""
    targets_hosts: bool = True
    """Whether the fault's targets are hosts. False if they are something else, such as a Kubernetes operator."""
    heal_wait_s: float = 0.0
    """Extra time that healing may take, in seconds, because it has to wait for a machine to reboot."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return the reason why the fault cannot be injected into this cluster, or None if it can.

        The cluster may not have been started yet.
        """
        return None

    def scope_in(self, cluster: Cluster) -> Scope:
        """Return the kinds of host that the fault applies to in this cluster."""
        return self.scope

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Raise ConfigError for values that are invalid on any cluster.

        By default, this checks only that flags are booleans and that numeric parameters are numbers.
        """
        for param in self.params:
            if isinstance(param.default, bool):
                flag(params, param.name)
            elif isinstance(param.default, int | float) and type(params[param.name]) not in (int, float):
                raise ConfigError(f"{param.name} must be a number, got {params[param.name]!r}")

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Raise ConfigError if the parameters do not suit these hosts. The cluster may not be started yet."""

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Do any slow preparation before the workload starts, without disturbing the cluster.

        ``on`` is the target as the drill names it, such as ``primary``. ``act`` must work even if ``set_up`` was not
        called. Raises UnavailableError.
        """

    @abstractmethod
    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Plan the injection without changing anything: choose its processes, names and files.

        The injection's details must be enough to verify and heal the fault. Raises ConfigError for bad
        parameters, or HostError.
        """

    @abstractmethod
    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Inject the fault. This may be cancelled or killed at any point. Raises HostError."""

    @abstractmethod
    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Return whether the fault took effect. Probe the target, even if ``act`` succeeded."""

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return how the fault has ended on the injection's single target, or None while it is still active.

        This is called for each target in turn, as often as every ``probe_s``, so it must be cheap and must not disturb
        the cluster. The default calls ``effective`` if the fault ``lasts``. Override this method if ``effective`` is
        too expensive or intrusive to poll, or if the cluster can end the fault by itself. Raises HostError if the state
        cannot be determined.
        """
        if not self.lasts:
            return End(Ending.COMPLETED, "")
        effect = await self.effective(cluster, injection)
        return End(Ending.LEAKED, effect.words) if effect.bit is False else None

    def end_found_by_healing(self, injection: Injection) -> End | None:
        """Return how the fault ended if ``heal`` found that it was already over, or else None.

        Override this for a fault whose early end can be detected only while healing it.
        """
        return None

    @abstractmethod
    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Undo the fault, even a partial one. Safe to repeat, also from another process. Raises HostError."""


def with_defaults(fault: Fault, given: Mapping[str, JSON]) -> dict[str, JSON]:
    """Parse the given parameters, fill in the defaults, and validate the result. Raises ConfigError."""
    known = {param.name: param.default for param in fault.params}
    for name in given:
        if name not in known:
            raise ConfigError(
                f"the fault {fault.name} has no parameter {name}",
                hint=f"valid parameters: {', '.join(known) or 'none'}",
            )
    params = known | {
        param.name: param.parse(given[param.name]) for param in fault.params if param.name in given
    }
    fault.check_params(params)
    return params


def number(params: Mapping[str, JSON], name: str, least: float = 0.0) -> float:
    """Return a numeric parameter. Raises ConfigError unless it is a finite number of at least ``least``."""
    value = params[name]
    if isinstance(value, bool) or not isinstance(value, int | float) or not least <= value < float("inf"):
        raise ConfigError(f"{name} must be a number of at least {least:g}, got {value!r}")
    return float(value)


def flag(params: Mapping[str, JSON], name: str) -> bool:
    """Return a boolean parameter. Raises ConfigError for any other type."""
    if not isinstance(value := params[name], bool):
        raise ConfigError(f"{name} must be true or false, got {value!r}")
    return value


def of_target(injection: Injection, key: str, target: str) -> JSON:
    """Return ``injection.details[key][target]``, or None if it is missing."""
    by_target = injection.details.get(key)
    return by_target.get(target) if isinstance(by_target, Mapping) else None


def pids_of(injection: Injection, key: str, target: str) -> list[int]:
    """Return the pids in ``injection.details[key][target]``, or [] if there are none."""
    pids = of_target(injection, key, target)
    return [int(str(pid)) for pid in pids] if isinstance(pids, list) else []
