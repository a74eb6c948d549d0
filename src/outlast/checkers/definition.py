"""How a check is declared: its name, its limit, the workloads that it suits and the terms of its checker.

A plugin lists each ``CheckDefinition`` under ``checks``. Drill files, ``ls checks``, the schema and the reports take
all that they know about a check from there. Every command that reads a drill imports the declarations, so they
import their checkers only when one is made.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass
from enum import Enum, StrEnum, auto
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from outlast.errors import ConfigError
from outlast.registry import Registry, warn_once

if TYPE_CHECKING:
    from outlast.checkers.base import Checker
    from outlast.checkers.causes.rules import SymptomKind
    from outlast.config import DrillSpec

Limit = bool | int | float


class LimitKind(StrEnum):
    """What a drill may write for a limit."""

    COUNT = "count"
    """An integer."""
    SECONDS = "seconds"
    """A number, or a duration such as ``30s``."""
    SHARE = "share"
    """From 0 to 1."""
    FACT = "true or false"
    """Whether it is checked at all."""


@dataclass(frozen=True, slots=True)
class LimitDefinition:
    """A key of a drill's ``checks``. Checks that judge the same key share one definition.

    Attributes:
        name: The key.
        about: What is limited, in one line.
        default: The limit where a drill states none.
        at_least: Whether it is a minimum and not a maximum.
        adds_up: Whether it limits the sum over a drill's workloads. Otherwise it must hold for each.
        of_writers: Whether a workload that only reads is exempt when another one writes.
        whole_run: Whether it is measured over the whole duration, which rules out ``until: recovered``.
        includes_detection: Whether the figure includes the time to detect a dead node, which fast-forward skips.
        needs_servers: True if only database servers can be measured, False if only members of a consensus group.
        rank: Its place in listings, lowest first.
        zero_means_none: Whether a minimum of 0 forbids the event, instead of allowing any number.
    """

    name: str
    kind: LimitKind
    about: str
    default: Limit | None = None
    _: KW_ONLY
    at_least: bool = False
    adds_up: bool = False
    of_writers: bool = False
    whole_run: bool = False
    includes_detection: bool = False
    needs_servers: bool | None = None
    rank: int = 1000
    zero_means_none: bool = False

    def __post_init__(self) -> None:
        if self.at_least and self.adds_up:
            raise ValueError(f"{self.name}: a limit can be summed across workloads only if it is a maximum")

    @property
    def direction(self) -> str | None:
        """``"at least"`` for a minimum, ``"at most"`` for a maximum, and None for a check that is on or off."""
        if self.kind is LimitKind.FACT:
            return None
        return "at least" if self.at_least else "at most"

    @property
    def meaning(self) -> str:
        """What a value means, with N for the value: ``at most N seconds``, ``at least N; 0 allows none``."""
        if self.kind is LimitKind.FACT:
            return "true or false"
        unit = {LimitKind.SECONDS: " seconds", LimitKind.SHARE: " (0 to 1, or N%)"}.get(self.kind, "")
        return f"{self.direction} N{unit}{'; 0 allows none' if self.zero_means_none else ''}"

    def describe(self, limit: Limit) -> str:
        """Return a limit with its direction and unit: ``at most 30 s``, ``at least 99.9%``, ``required``."""
        if self.kind is LimitKind.FACT:
            return "required" if limit else "not checked"
        if self.zero_means_none and limit == 0:
            return "none"
        if self.kind is LimitKind.SHARE:
            return f"{self.direction} {limit * 100:.10g}%"
        return f"{self.direction} {limit:,.10g}{' s' if self.kind is LimitKind.SECONDS else ''}"


class Per(Enum):
    """How often a check is made for a drill."""

    DRILL = auto()
    """Once, if its limit is stated or has a default."""
    WORKLOAD = auto()
    """For each workload that lists it in ``checkers``, and if its limit is stated, for each that it suits."""


class Slowed(Enum):
    """What a check measures that an overloaded machine can spoil. ``overload_delay`` weighs each kind."""

    NEVER = auto()
    """Nothing: overload cannot lose a write or make two writers."""
    TIMERS = auto()
    """Seconds that are mostly timeouts, such as an outage."""
    WORK = auto()
    """Seconds that are mostly work, such as a replay."""
    RATE = auto()
    """Operations a second."""
    SHARE = auto()
    """The share of operations that succeeded."""
    ERRORS = auto()
    """The number of operations that failed."""
    EVENTS = auto()
    """Something that one delay can cause, such as a promotion. Overload excuses it only if the check is ``awaited``,
    or if its symptom is a failover: nothing else can be weighed."""
    WAITS = auto()
    """Steps that Outlast waits for, with timeouts that it extends on a slow machine."""


@dataclass(frozen=True, slots=True)
class CheckDefinition:
    """One check.

    Attributes:
        name: Its name in the plugin's ``checks`` and in a workload's ``checkers``.
        make: Returns its checker. None for a finding that the run itself makes.
        limit: The key of a drill's ``checks`` that it judges.
        suits: Whether stating the limit adds it for a workload that does not list it.
        own_ops: Whether it reads only its workload's operations, so that other workloads can share the drill.
        finding: Its checker's name, if that differs from its own.
        title: The heading of its finding in the HTML report.
        slowed: How overload can make it fail. A failure that the measured delays explain is ``invalid``.
        awaited: Whether it fails without a figure when a node has not come back in time.
        late_anomalies: The anomalies that lateness alone can cause, in a check that is otherwise never slowed.
        symptom: What a failure looks like, which selects the log rules that may explain it.
        after_mistake: The check that takes its place in a drill that deletes rows on purpose.
        extra: The optional part of Outlast that its checker needs.
    """

    name: str
    make: Callable[[Terms], Checker] | None = None
    per: Per = Per.WORKLOAD
    limit: LimitDefinition | None = None
    _: KW_ONLY
    suits: Callable[[WorkloadTraits], bool] | None = None
    own_ops: bool = False
    finding: str = ""
    title: str = ""
    slowed: Slowed = Slowed.NEVER
    awaited: bool = False
    late_anomalies: frozenset[str] = frozenset()
    symptom: SymptomKind | None = None
    after_mistake: str = ""
    extra: str = ""
    _only_with: tuple[str, ...] = ()
    """Parameters of the workload, one of which the drill must set for the check to be made."""

    @property
    def key(self) -> str:
        """The name of its limit, or ""."""
        return self.limit.name if self.limit else ""

    def may_be_late(self, anomalies: Collection[str]) -> bool:
        """Whether delays alone can make it fail with these anomalies."""
        return self.slowed is not Slowed.NEVER or (bool(anomalies) and set(anomalies) <= self.late_anomalies)


CONSISTENCY: Final[Mapping[str, str]] = {
    "read-committed": "read-committed",
    "repeatable-read": "snapshot-isolation",
    "serializable": "serializable",
}
"""What PostgreSQL promises at each isolation level. Source: its manual, "Transaction Isolation": its repeatable read
is snapshot isolation, its serializable adds the detection of dangerous structures (Ports, Grittner, VLDB 2012)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadTraits:
    """What a check may know about a workload.

    Attributes:
        checkers: The checks that it lists.
        functions: Those of its operations, which tell them from another workload's.
        read_function: That of its reads; "" if it has none.
        write_function: That of the writes which the final read finds.
        is_read_back: Whether the final read lists the values that it wrote.
        names_timelines: Whether each acknowledgement names the timeline that it came from.
        is_program: Whether it is a program that is always asking, and reports only what it chooses.
        lost_writes_checker: The workload's method of this name, if it has one: it makes the checker of ``acked_lost``.
        checker_on_requests: Likewise, for a workload whose clients are judged one by one: see ``Terms.on_requests``.
    """

    name: str = ""
    checkers: tuple[str, ...] = ()
    functions: tuple[str, ...] = ()
    write_function: str = ""
    read_function: str = ""
    has_writes: bool = False
    is_read_back: bool = False
    names_timelines: bool = False
    is_program: bool = False
    lost_writes_checker: Callable[[Terms], Checker] | None = None
    checker_on_requests: Callable[[Terms, Checker, bool], Checker] | None = None

    @property
    def has_unique_writes(self) -> bool:
        """Whether each write has a value of its own, by which evidence can name it."""
        return "lost_writes" in self.checkers


_NO_WORKLOAD: Final = WorkloadTraits()


@dataclass(frozen=True, slots=True)
class Terms:
    """The limits and context of a drill's checks on one cluster.

    Attributes:
        model_outage_s: The outage that the system's timing model allows.
        planned: The number of injections in the drill's plan.
        priorities: For promotion, by node.
        relink_s: See ``Rejoin``.
        workload: The workload whose operations are judged; "" for a check of the whole drill.
        traits: Of that workload.
        fails_over: False if the settings rule out an automatic failover.
    """

    drill: DrillSpec
    model_outage_s: float
    planned: int
    priorities: Mapping[str, int]
    relink_s: float = 0.0
    workload: str = ""
    traits: WorkloadTraits = _NO_WORKLOAD
    fails_over: bool = True

    @property
    def params(self) -> Mapping[str, object]:
        """The parameters that the drill gives the workload."""
        return self.drill.workload[self.workload].params

    def limit(self, name: str) -> Limit | None:
        """Return the limit that the drill states, else the default; None where there is neither."""
        return self.drill.checks.get(name, LIMITS[name].default)

    def number(self, name: str) -> float:
        """Return a limit that is a number. Raises ConfigError if it is not stated and has no default."""
        limit = self.limit(name)
        if limit is None:
            file, hint = f"drill {self.drill.name}", f"--set checks.{name}=…"
            raise ConfigError(
                "is required, because it has no default", file=file, key=f"checks.{name}", hint=hint
            )
        return float(limit)

    def count(self, name: str) -> int:
        """Return a limit that is a whole number."""
        return int(self.number(name))

    def outage_s(self) -> float:
        """Return the outage that is allowed, seconds: the drill's limit, else the model's."""
        return float(self.drill.checks.get("outage_s", self.model_outage_s))

    def on_requests(self, checker: Checker, access: str = "all", *, add_up: bool = False) -> Checker:
        """Apply a checker that was made for the workload ``REQUESTS`` to this workload, whatever its operations are.

        Args:
            checker: One that needs only the times and outcomes of operations.
            access: Which operations it sees: ``reads``, ``writes`` or ``all``.
            add_up: Whether its values are summed, where the workload's clients are judged one by one.
        """
        from outlast.checkers.availability.requests import Access, OnRequests, Requests  # here: numpy

        if self.traits.checker_on_requests:
            return self.traits.checker_on_requests(self, checker, add_up)
        requests = Requests(
            self.functions, Access(access), not self.deletes_rows, read_function=self.traits.read_function
        )
        return OnRequests(checker, requests)

    @property
    def functions(self) -> tuple[str, ...]:
        """The functions of the workload; none, which means all, when it is the drill's only one."""
        return self.traits.functions if len(self.drill.workload) > 1 else ()

    @property
    def consistency(self) -> str:
        """The consistency level that the drill's isolation level guarantees."""
        return CONSISTENCY[self.drill.level]

    @property
    def deletes_rows(self) -> bool:
        """Whether the drill deletes rows on purpose and restores them: what is left says nothing about the cluster."""
        mistakes = ("mistake" in (entry.action, entry.fault) for entry in self.drill.timeline)
        return bool(self.limit("restorable")) and any(mistakes)


class _Checks(Registry[CheckDefinition]):
    def items(self) -> list[tuple[str, CheckDefinition]]:  # type: ignore[override]
        """Return the checks in the order of reports. One that is declared wrongly is left out with a warning."""
        limits: dict[str, LimitDefinition | None] = {}
        sound = []
        for name, check in super().items():
            if limits.setdefault(check.key, check.limit) != check.limit:
                problem = f"another check already defines the limit {check.key}"
            elif check.make is None and check.limit is not None:
                problem = "the check defines a limit but has no checker"
            else:
                sound.append((name, check))
                continue
            owner = self.plugin_of(name)
            warn_once(f"{f'plugin {owner.name}: its ' if owner else ''}check {name} is skipped: {problem}")
        return sound


class _Limits(Mapping[str, LimitDefinition]):
    def __getitem__(self, name: str) -> LimitDefinition:
        for check in CHECKS.values():
            if check.limit and check.key == name:
                return check.limit
        raise KeyError(name)

    def __iter__(self) -> Iterator[str]:
        ranks = {check.key: check.limit.rank for check in CHECKS.values() if check.limit}
        return iter(sorted(ranks, key=ranks.__getitem__))

    def __len__(self) -> int:
        return sum(1 for _ in self)


CHECKS: Final[Registry[CheckDefinition]] = _Checks("checks", CheckDefinition)
"""The checks of all plugins by name, in the order in which they are made and reported."""
LIMITS: Final[Mapping[str, LimitDefinition]] = _Limits()
"""Their limits by key."""


def definition_of(finding: str) -> CheckDefinition:
    """Return the check that makes the findings of this name.

    A suite's own findings have no declaration, nor have those of a plugin that is no longer installed. One of these
    counts as a time if its name ends in the unit ``_s``.
    """
    for checks in (CHECKS.built_in, CHECKS.values):  # the second reads entry points, which takes time
        found = [check for check in checks() if finding in (check.name, check.finding)]
        if found:
            return min(found, key=lambda check: check.name != finding)
    return CheckDefinition(finding, slowed=Slowed.WORK if finding.endswith("_s") else Slowed.NEVER)


class OnDemand:
    """Stands in for a module, and imports it when one of its names is first used."""

    def __init__(self, module: str) -> None:
        self._module = module

    def __getattr__(self, name: str) -> Any:
        return getattr(import_module(self._module), name)

    @classmethod
    def each(cls, package: str, modules: str) -> list[OnDemand]:
        """Return one for each of a package's modules, which are separated by spaces."""
        return [cls(f"{package}.{module}") for module in modules.split()]
