"""The format of a ``causes.yaml``: which log lines, at which time and on which node, prove which cause."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import ClassVar, Literal

SymptomKind = Literal[
    "outage",
    "no-failover",
    "failover",
    "node-behind",
    "lost-writes",
    "two-writers",
    "stale-reads",
    "restore",
    "change-stream",
]
"""What went wrong, whichever check found it."""

Fact = Literal[
    "primary-stayed",
    "same-primary",
    "new-primary",
    "no-primary",
    "takeover",
    "slow-route",
    "clients-hung",
    "standby",
    "late-writes",
    "old-primary-returned",
]
"""What the probes of the nodes show about the time of a finding; see ``symptoms.py``."""


@dataclass(frozen=True, slots=True)
class LinePattern:
    """Lines that a rule looks for.

    Attributes:
        log: The name of a log. Four are made by Outlast: ``fault`` (a fault's name and parameters, on each target),
            ``client`` (the errors of operations, and of new connections if the finding is about them), ``processes``
            (what PostgreSQL's processes wait for) and ``finding`` (the summary of the finding).
        match: Searched for in the line. Its named groups can be used in the rule's sentences. A group named
            ``node`` must match the subject, in whose name punctuation may be replaced by underscores. One
            named ``setting_NAME`` must match the value of that setting.
        node: Whose log it is. The subject is the node that the finding is about, or the primary when it began;
            ``other`` is any other member, and ``monitor``, ``dcs`` and ``proxy`` are the members of that kind.
            ``all-standbys`` requires the line on every standby at the same time.
        at: When the line must appear: ``during`` the finding's time, at its ``start``, in its ``first-quarter``,
            still in its ``second-half``, at its ``end``, or at any time ``until-end``.
        lasting: Whether it must repeat, or the fault last, for a quarter of that time or more.
        timer: Whether the time for which it repeats, or the fault lasts, counts as the rule's ``timer``.
    """

    __pydantic_config__: ClassVar = {"extra": "forbid"}

    log: str
    match: re.Pattern[str]
    node: Literal["subject", "other", "all-standbys", "monitor", "dcs", "proxy", "any"] = "any"
    at: Literal["during", "start", "first-quarter", "second-half", "end", "until-end"] = "during"
    lasting: bool = False
    timer: bool = False


@dataclass(frozen=True, slots=True)
class _Advice:
    """One piece of a remedy. It is given if all patterns of ``settings`` match and none of ``unless`` does.

    ``risk`` is how following it can lose data or cause downtime, or ``none``.
    """

    __pydantic_config__: ClassVar = {"extra": "forbid"}

    text: str
    settings: Mapping[str, re.Pattern[str]] = field(default_factory=dict)
    unless: Mapping[str, re.Pattern[str]] = field(default_factory=dict)
    risk: str = ""


@dataclass(frozen=True, slots=True)
class CauseRule:
    """One known cause.

    Attributes:
        id: Its name in JSON.
        explains: The symptoms that it can cause.
        cause: One sentence. It may use ``{node}`` (the subject), ``{outcome}`` (who was primary in the end) and the
            named groups of ``when``.
        when: Lines that must all be there.
        unless: Lines that rule the cause out.
        quote: Further lines to show if they are there.
        facts: At least one of these must hold.
        settings: Patterns for settings, in lower case: keys of the cluster file, ``PROGRAM.NAME`` for the value that a
            program ran with, ``version.PROGRAM``, ``count.KIND`` of members, and ``route``. An unset one is empty.
            ``A|B`` is the first of two settings that has a value.
        remedy: What is known to help: a text, or pieces of advice that depend on the settings.
        changes: The settings that the remedy changes, each by the last part of its dotted name. The system's
            ``remedies`` supplies their values for the run's cluster, and the cost.
        permanent: An overloaded machine cannot produce this cause, so overload does not excuse the finding.
        permanent_after_s: It is permanent only if the first line of ``when`` repeats for this long, because overload
            can produce a shorter wait.
        fallback: It is tried only after all other rules, because it fits most incidents of its kind.
        timer: The seconds that the cause makes clients wait on any machine, as a sum of products of settings and
            numbers. The cause is permanent if this alone uses up the limit.
    """

    __pydantic_config__: ClassVar = {"extra": "forbid"}

    id: str
    explains: tuple[SymptomKind, ...]
    cause: str
    when: tuple[LinePattern, ...]
    unless: tuple[LinePattern, ...] = ()
    quote: tuple[LinePattern, ...] = ()
    facts: tuple[Fact, ...] = ()
    settings: Mapping[str, re.Pattern[str]] = field(default_factory=dict)
    remedy: str | tuple[_Advice, ...] | None = None
    permanent: bool = False
    permanent_after_s: float = 0.0
    fallback: bool = False
    changes: tuple[str, ...] = ()
    timer: str = ""

    @property
    def patterns(self) -> tuple[LinePattern, ...]:
        """All lines that it looks for."""
        return (*self.when, *self.unless, *self.quote)


@dataclass(frozen=True, slots=True)
class CauseFile:
    """A ``causes.yaml``.

    Attributes:
        remedies: By rule id, this system's own advice for a rule of another file.
        changes: By rule id, the ``changes`` of all rules with that id, in whichever file.
        steps: The line that shows that a step of a failover was completed.
    """

    __pydantic_config__: ClassVar = {"extra": "forbid"}

    rules: tuple[CauseRule, ...] = ()
    remedies: Mapping[str, str | tuple[_Advice, ...]] = field(default_factory=dict)
    changes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    steps: Mapping[Literal["detection", "election"], LinePattern] = field(default_factory=dict)
