"""Declarations of checks: their names, their limits, the workloads they apply to and their checkers' inputs.

A plugin lists each ``CheckDefinition`` under ``checks``. Drill validation, ``ls checks``, the schema and the reports
use these declarations. Every command that reads a drill imports them, so a declaration imports its checker only when
the checker is created.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass
from enum import Enum, StrEnum, auto
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.registry import Registry, warn_once

if TYPE_CHECKING:
    from outlast._internal.base.config import DrillSpec
    from outlast._internal.results.checkers.base import Checker
    from outlast._internal.results.checkers.causes.rules import SymptomKind

Limit = bool | int | float


class LimitKind(StrEnum):
    """The type of value that a limit takes in a drill."""

    COUNT = "count"
    """An integer."""
    SECONDS = "seconds"
    """A number, or a duration such as ``30s``."""
    SHARE = "share"
    """A fraction from 0 to 1."""
    FACT = "true or false"
    """A boolean that turns the check on or off."""


@dataclass(frozen=True, slots=True)
class LimitDefinition:
    """A limit that a drill can set under ``checks``, such as ``outage_s``.

    Checks that enforce the same key share one definition.

    Attributes:
        name: The key.
        about: A one-line description of what is limited.
        default: The limit to use if the drill sets none.
        at_least: Whether the limit is a minimum instead of a maximum.
        adds_up: Whether the limit applies to the sum over a drill's workloads. Otherwise the limit must hold for
            each workload.
        of_writers: Whether a read-only workload is exempt from the limit if the drill also has a workload that
            writes.
        whole_run: Whether the limited value is measured over the drill's full duration. Such a drill cannot end
            early with ``until: recovered``.
        includes_detection: Whether the limited value includes the time to detect a dead node. A fast-forwarded
            drill skips that time.
        needs_servers: True if the limit applies only to database servers, False if it applies only to members of
            a consensus group, and None if it applies to both.
        rank: The sort order in listings, lowest first.
        zero_means_none: Whether a limit of 0 means that the counted event must not happen at all. Without this flag,
            a minimum of 0 would allow any count.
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
        """How to read a value N of this limit, such as ``at most N seconds`` or ``at least N; 0 allows none``."""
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
    """Whether a check runs once for a drill or once for each workload."""

    DRILL = auto()
    """The check runs at most once, and only if its limit is set or has a default."""
    WORKLOAD = auto()
    """The check runs for each workload that lists it in ``checkers``, unless the drill's settings exclude it.

    If the drill sets the check's limit, the check also runs for each workload that the check's ``suits`` function
    accepts.
    """


class Slowed(Enum):
    """How an overloaded machine can distort what a check measures.

    The module ``overload_delay`` estimates the largest possible effect for each kind.
    """

    NEVER = auto()
    """A failure, such as data loss or split brain, is not blamed on overload, except for ``late_anomalies``."""
    TIMERS = auto()
    """The check measures a duration that consists mostly of timeouts, such as an outage."""
    WORK = auto()
    """The check measures a duration that consists mostly of work, such as WAL replay."""
    RATE = auto()
    """The check measures operations per second."""
    SHARE = auto()
    """The check measures the fraction of operations that succeeded."""
    ERRORS = auto()
    """The check counts the operations that failed."""
    EVENTS = auto()
    """The check detects an event that a single delay can cause, such as a promotion.

    Outlast blames a failed check of this kind on overload in only two cases: the check waits for a node to recover
    (``CheckDefinition.awaited``), or its ``symptom`` is ``failover``. For other events, Outlast has no duration to
    compare with the measured delays.
    """
    WAITS = auto()
    """The check covers steps that Outlast waits for. Outlast extends their timeouts on a slow machine."""


@dataclass(frozen=True, slots=True)
class CheckDefinition:
    """The declaration of one check.

    Attributes:
        name: The check's name in the plugin's ``checks`` and in a workload's ``checkers``.
        make: The function that creates the checker, or None for a finding that the run produces itself.
        limit: The key under a drill's ``checks`` that the check enforces.
        suits: A function that returns whether the check can run on a workload that does not list the check. Such a
            workload is checked only if the drill sets the check's limit.
        own_ops: Whether the check reads only its own workload's operations, so that other workloads can share the
            drill.
        finding: The name of the checker's findings, if that differs from ``name``.
        title: The heading of the check's finding in the HTML report.
        slowed: How an overloaded machine can make the check fail. If the delays measured on the machine explain a
            failure, the verdict becomes ``invalid``.
        awaited: Whether the check waits for a node to recover. If the node does not recover in time, the check
            fails with no measured value.
        late_anomalies: The anomalies that delays alone can cause, in a check that overload does not otherwise
            affect.
        symptom: The kind of problem that a failure of this check indicates, such as ``lost-writes``. It selects the
            rules that search the logs for a cause.
        after_mistake: The check that replaces this check in a drill that deletes rows on purpose.
        extra: The name of the optional package extra that the checker needs.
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
    only_with: tuple[str, ...] = ()
    """If this is not empty, the check runs only if the drill sets at least one of these workload parameters."""
    further_limits: tuple[LimitDefinition, ...] = ()
    """Limits that the checker enforces beside ``limit``, if the drill sets them."""

    @property
    def limits(self) -> dict[str, LimitDefinition]:
        """All the limits that the check enforces, by name."""
        return {limit.name: limit for limit in (self.limit, *self.further_limits) if limit}

    @property
    def key(self) -> str:
        """The name of the check's limit, or "" if the check has no limit."""
        return self.limit.name if self.limit else ""

    def may_be_late(self, anomalies: Collection[str]) -> bool:
        """Return whether delays alone can make the check fail with these anomalies."""
        return self.slowed is not Slowed.NEVER or (bool(anomalies) and set(anomalies) <= self.late_anomalies)


CONSISTENCY: Final[Mapping[str, str]] = {
    "read-committed": "read-committed",
    "repeatable-read": "snapshot-isolation",
    "serializable": "serializable",
}
"""The consistency level that PostgreSQL guarantees at each isolation level.

PostgreSQL's repeatable read is snapshot isolation, and its serializable adds the detection of dangerous
structures. Sources: the PostgreSQL manual, "Transaction Isolation"; Ports and Grittner, VLDB 2012.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadTraits:
    """The properties of a workload that checks can depend on.

    Attributes:
        checkers: The names of the checks that the workload lists.
        functions: The names under which its operations appear in a history (their *function* names). They
            distinguish its operations from those of other workloads.
        write_function: The operation name of the writes whose values are read back at the end of the run.
        read_function: The operation name of its reads, or "" if it has none.
        is_read_back: Whether the final read lists the values that the workload wrote.
        names_timelines: Whether each acknowledgement records the timeline that it came from.
        is_program: Whether the workload is an external program, which may have a request pending at any time and
            need not report every operation.
        lost_writes_checker: The workload's own factory for the ``acked_lost`` checker, or None to use the
            default.
        checker_on_requests: A function that replaces the default behaviour of ``Terms.on_requests``, or None. A
            workload provides one, for example, to check each of its clients separately.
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
        """Whether each write has a unique value, by which evidence can identify it."""
        return "lost_writes" in self.checkers


_NO_WORKLOAD: Final = WorkloadTraits()


@dataclass(frozen=True, slots=True)
class Terms:
    """The limits and context from which the checkers of a drill on one cluster are created.

    Attributes:
        model_outage_s: The downtime that Outlast predicts from the cluster's settings, such as its timeouts.
        planned: The number of fault injections in the drill's plan.
        priorities: The promotion priority of each node.
        relink_s: The extra time that a node may take to reconnect after a network fault. See ``Rejoin``.
        workload: The workload whose operations are checked, or "" for a check of the entire drill.
        traits: The traits of that workload.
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
        """Return the limit that the drill sets, or else its default, which may be None."""
        return self.drill.checks.get(name, LIMITS[name].default)

    def number(self, name: str) -> float:
        """Return a numeric limit. Raise ConfigError if the drill does not set it and it has no default."""
        limit = self.limit(name)
        if limit is None:
            file, hint = f"drill {self.drill.name}", f"--set checks.{name}=…"
            raise ConfigError(
                "is required, because it has no default", file=file, key=f"checks.{name}", hint=hint
            )
        return float(limit)

    def count(self, name: str) -> int:
        """Return a limit as an integer."""
        return int(self.number(name))

    def outage_s(self) -> float:
        """Return the allowed downtime: the drill's limit if it sets one, or else ``model_outage_s``."""
        return float(self.drill.checks.get("outage_s", self.model_outage_s))

    def on_requests(self, checker: Checker, access: str = "all", *, add_up: bool = False) -> Checker:
        """Wrap a generic checker, such as one for downtime, so that it checks this workload's operations.

        Args:
            checker: A checker that needs only the times and outcomes of operations. It must have been created with
                the placeholder ``REQUESTS`` as its workload name.
            access: Which operations the checker sees: ``reads``, ``writes`` or ``all``.
            add_up: Whether to sum the checker's values if the workload's clients are checked separately.
        """
        # Imported late because it loads numpy.
        from outlast._internal.results.checkers.availability.requests import Access, OnRequests, Requests

        if self.traits.checker_on_requests:
            return self.traits.checker_on_requests(self, checker, add_up)
        requests = Requests(
            self.functions, Access(access), not self.deletes_rows, read_function=self.traits.read_function
        )
        return OnRequests(checker, requests)

    @property
    def functions(self) -> tuple[str, ...]:
        """The operation names that select this workload's operations in the history.

        If the drill has no other workload, the result is empty. An empty result selects all operations.
        """
        return self.traits.functions if len(self.drill.workload) > 1 else ()

    @property
    def consistency(self) -> str:
        """The consistency level that the drill's isolation level guarantees."""
        return CONSISTENCY[self.drill.level]

    @property
    def deletes_rows(self) -> bool:
        """Whether the drill deletes rows on purpose and restores them.

        In such a drill, a missing row does not show that the cluster lost data.
        """
        mistakes = ("mistake" in (entry.action, entry.fault) for entry in self.drill.timeline)
        return bool(self.limit("restorable")) and any(mistakes)


class _Checks(Registry[CheckDefinition]):
    def items(self) -> list[tuple[str, CheckDefinition]]:  # type: ignore[override]
        """Return the checks. A check with an invalid declaration is skipped with a warning."""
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
            if name in check.limits:
                return check.limits[name]
        raise KeyError(name)

    def __iter__(self) -> Iterator[str]:
        ranks = {name: limit.rank for check in CHECKS.values() for name, limit in check.limits.items()}
        return iter(sorted(ranks, key=ranks.__getitem__))

    def __len__(self) -> int:
        return sum(1 for _ in self)


CHECKS: Final[Registry[CheckDefinition]] = _Checks("checks", CheckDefinition)
"""The checks of all plugins, by name."""
LIMITS: Final[Mapping[str, LimitDefinition]] = _Limits()
"""The limits of all checks, by their key under a drill's ``checks``."""


def definition_of(finding: str) -> CheckDefinition:
    """Return the definition of the check that produces findings with this name.

    A finding has no definition if a test suite produced it directly, or if its plugin is no longer installed. Such
    a finding gets a default definition, which treats the value as a duration if the name ends in ``_s``.
    """
    # Try the built-in checks first, because reading the plugins' entry points is slow.
    for checks in (CHECKS.built_in, CHECKS.values):
        found = [check for check in checks() if finding in (check.name, check.finding)]
        if found:
            return min(found, key=lambda check: check.name != finding)
    return CheckDefinition(finding, slowed=Slowed.WORK if finding.endswith("_s") else Slowed.NEVER)


class OnDemand:
    """A lazy import: the module is imported when one of its attributes is first used."""

    def __init__(self, module: str) -> None:
        self._module = module

    def __getattr__(self, name: str) -> Any:
        return getattr(import_module(self._module), name)

    @classmethod
    def each(cls, package: str, modules: str) -> list[OnDemand]:
        """Return a lazy import for each name in ``modules``, a space-separated list of modules in the package."""
        return [cls(f"{package}.{module}") for module in modules.split()]
