"""What a fault is.

A fault is one mechanism, in stages: ``prepare`` looks and decides, and returns an Injection, plain data; ``act`` does
it; ``effective`` looks at the world and says whether it took effect; ``ended`` is probed for as long as it should hold;
``heal`` undoes it. Between the first two the injection is
written down (``journal.py``), so that a tool that is cancelled or killed in the middle of ``act`` leaves nothing that
another process can't heal.
"""

from __future__ import annotations

import contextlib
import random
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import cast

from outlast.errors import ConfigError
from outlast.faults.scope import Scope
from outlast.history.documents import Documented
from outlast.history.history import JSON, Ending
from outlast.systems.base import Cluster
from outlast.unavailable import MayBeUnavailable
from outlast.units import as_number, as_switch, parse_duration_s, parse_size_bytes


@dataclass(frozen=True, slots=True)
class Param:
    """A parameter of a fault. unit: ``s``, ``ms``, ``%``, ``bytes``, or "" for a word or a number."""

    name: str
    default: JSON
    unit: str
    about: str

    def parse(self, value: JSON) -> JSON:
        """Return a value such as ``"1m30s"``, ``"10%"`` or ``"yes"`` in this parameter's type and unit.

        Any other value is returned unchanged, for the fault's ``check_params`` to judge.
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
    """Whether a fault took effect (``bit``; None if unknown), with the evidence.

    ``measured`` is added to the injection's details, for ``Fault.ended`` to compare with.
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
    """The mechanism that a fault uses. If it does not work on a machine, none of its faults do."""

    SIGNAL = "signal"  # to processes on a host
    AGENT = "agent"  # a program on the target's own host that goes on until it is ended
    POWER = "power"  # of hosts: the end of their init
    CABLE = "cable"  # plugged in or pulled at the bridge
    DISK = "disk"  # a file system on a loop device
    CGROUP = "cgroup"  # limits that the kernel puts on memory or on a device
    CLOCK = "clock"  # the wall clock of a host's own
    FILTER = "filter"  # nftables at the bridge and its ports
    QUEUE = "queue"  # packets handed to a process of the lab that holds or damages them
    BANDWIDTH = "bandwidth"  # htb classes on the bridge's ports
    SOCKET = "socket"  # connections that the kernel is told to destroy
    SQL = "sql"  # statements to a server
    FILE = "file"  # pages written behind a server's back
    CERTIFICATE = "certificate"  # replaced while a server runs
    UPGRADE = "upgrade"  # other programs take over a cluster's data
    MANAGER = "manager"  # what an operator asks of the cluster's manager


class Fault(MayBeUnavailable[Cluster], ABC):
    """A fault. ``prepare`` plans an injection, Outlast records it, and then ``act`` performs it.

    Attributes:
        name: The name of its mechanism, such as ``process_kill``.
        about: A one-sentence description.
        on: Its usual target.
        lasts: True if it continues until it is healed, like a pause; False for a kill. Both kinds are healed.
        probe_s: The minimum time between two calls of ``ended``.
        scope: The kinds of host that it applies to. Other targets are refused before a lab starts.
        heal_powers_on: False if healing never powers a target on, and so need not wait for other faults.
        keeps_power_off: Whether its targets stay off until it is healed, which allows fast-forwarding.
        needs_servers: Whether ``chaos`` and ``search`` use it only on systems with ``HasServers``.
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

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why it can't be injected here, None when it can. The cluster may not be started yet."""
        return None

    def scope_in(self, cluster: Cluster) -> Scope:
        """Return the kinds of host that it applies to in this cluster."""
        return self.scope

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Raise ConfigError for values that are wrong on any cluster. By default, checks only flags and numbers."""
        for param in self.params:
            if isinstance(param.default, bool):
                flag(params, param.name)
            elif isinstance(param.default, int | float) and type(params[param.name]) not in (int, float):
                raise ConfigError(f"{param.name} must be a number, got {params[param.name]!r}")

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Raise ConfigError when the parameters do not fit these hosts. The cluster may not be started yet."""

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Do any slow preparation before the workload starts, without disturbing the cluster.

        ``on`` is the step's target. ``act`` must also work without this call. Raises UnavailableError.
        """

    @abstractmethod
    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Plan the injection without changing anything: choose its processes, names and files.

        Its details must suffice to verify and heal it. Raises ConfigError for bad parameters, or HostError.
        """

    @abstractmethod
    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Inject the fault. This may be cancelled or killed at any point. Raises HostError."""

    @abstractmethod
    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Return whether the fault took effect. Probe the target; never rely on what ``act`` did."""

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return how the fault has ended on the injection's one target, or None while it holds.

        It is called for each target in turn, about once a second, so it must be cheap and must not disturb the cluster.
        Override it where ``effective`` is neither, or where the cluster may end the fault by itself. Raises HostError
        when it cannot tell.
        """
        if not self.lasts:
            return End(Ending.COMPLETED, "")
        effect = await self.effective(cluster, injection)
        return End(Ending.LEAKED, effect.words) if effect.bit is False else None

    @abstractmethod
    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Undo the fault, even a partial one. Safe to repeat, also from another process. Raises HostError."""


def with_defaults(fault: Fault, given: Mapping[str, JSON]) -> dict[str, JSON]:
    """Return the fault's parameters, the given ones over the defaults. Raises ConfigError for a bad one."""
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
    """Return a parameter that is a number. Raises ConfigError for anything else, and below least."""
    value = params[name]
    if isinstance(value, bool) or not isinstance(value, int | float) or not least <= value < float("inf"):
        raise ConfigError(f"{name} must be a number of at least {least:g}, got {value!r}")
    return float(value)


def flag(params: Mapping[str, JSON], name: str) -> bool:
    """Return a parameter that is true or false. Raises ConfigError for anything else."""
    if not isinstance(value := params[name], bool):
        raise ConfigError(f"{name} must be true or false, got {value!r}")
    return value


def of_target(injection: Injection, key: str, target: str) -> JSON:
    """Return what the details hold under key for one target, None when there is nothing."""
    by_target = injection.details.get(key)
    return by_target.get(target) if isinstance(by_target, Mapping) else None


def pids_of(injection: Injection, key: str, target: str) -> list[int]:
    """Return the pids that the details hold under key for one target."""
    pids = of_target(injection, key, target)
    return [int(str(pid)) for pid in pids] if isinstance(pids, list) else []
