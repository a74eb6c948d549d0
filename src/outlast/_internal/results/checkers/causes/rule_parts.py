"""The parts of a rule in ``causes.yaml``: line patterns, pieces of advice, and reasons for not promoting a standby."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import ClassVar, Literal


@dataclass(frozen=True, slots=True)
class LinePattern:
    """A pattern for the log lines that a rule searches for.

    Attributes:
        log: The name of a log. Outlast's own logs include ``fault`` (a fault's name, parameters and
            ``ending``, on each target), ``client`` (the errors of operations, and of new connections if the finding is
            about them), ``processes`` (what PostgreSQL's processes are waiting for), ``hops`` (where probes found
            the writes stuck) and ``finding`` (the finding's summary).
        match: The regular expression to search for in each line. The rule's message templates can use its named
            groups. A group named ``node`` must match the name of the subject node (defined under ``node`` below),
            possibly with underscores in place of punctuation. A group named ``setting_NAME`` must match the value
            of the setting NAME. A group whose name starts with ``without_node`` captures a list of names, which
            must not include the subject node.
        node: Whose log to search. The ``subject`` is the node that the finding is about, or the primary at
            the start of the finding's period. ``other`` is any other member, and ``monitor``, ``dcs`` and
            ``proxy`` are the members of that kind. ``all-standbys`` requires the line on every standby at the
            same time. ``entry`` is the host of the clients' entry point, if there is only one.
        at: When the line must appear: ``during`` the finding's period, at its ``start``, in its
            ``first-quarter``, in its ``second-half``, at its ``end``, at any time up to its end
            (``until-end``), in the seconds before a ``promotion``, or once a primary was ``serving`` again.
            ``latest`` is for lines that log a change of state: only the last one before the period's end counts,
            even if it precedes the workload.
        lasting: Whether the line must repeat, or the fault must last, for at least a quarter of the period.
        timer: Whether to assume that clients wait for as long as the line repeats or the fault lasts. That duration
            replaces the result of the rule's ``timer`` formula if the duration is longer.
    """

    __pydantic_config__: ClassVar = {"extra": "forbid"}

    log: str
    match: re.Pattern[str]
    node: Literal["subject", "other", "all-standbys", "monitor", "dcs", "proxy", "entry", "any"] = "any"
    at: Literal[
        "during",
        "start",
        "first-quarter",
        "second-half",
        "end",
        "until-end",
        "promotion",
        "serving",
        "latest",
    ] = "during"
    lasting: bool = False
    timer: bool = False


@dataclass(frozen=True, slots=True)
class RemedyPart:
    """One piece of the advice for fixing a cause.

    It is shown if every regular expression in ``settings`` matches the cluster's setting of that name, and none in
    ``unless`` does.

    Attributes:
        risk: How following the advice can lose data or cause downtime, or ``none``.
        raises: The settings that this advice says to increase, if some other advice says to decrease them. They are
            listed so that a report never suggests both directions for one setting.
        lowers: The settings that this advice says to decrease, if some other advice says to increase them.
    """

    __pydantic_config__: ClassVar = {"extra": "forbid"}

    text: str
    settings: Mapping[str, re.Pattern[str]] = field(default_factory=dict)
    unless: Mapping[str, re.Pattern[str]] = field(default_factory=dict)
    risk: str = ""
    raises: tuple[str, ...] = ()
    lowers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class StandbyRule:
    """A rule that recognises why one standby was not promoted. In its patterns, ``subject`` means that standby.

    Attributes:
        id: The reason's name in JSON output.
        reason: A clause that follows "was not promoted, because". It may use the named groups of ``when``.
        when, unless, settings: As in ``CauseRule``.
        remedy: What would let ``{node}`` be promoted. It is shown if the cause has no remedy of its own.
        risk: How following the remedy can lose data or cause downtime.
    """

    __pydantic_config__: ClassVar = {"extra": "forbid"}

    id: str
    reason: str
    when: tuple[LinePattern, ...]
    unless: tuple[LinePattern, ...] = ()
    settings: Mapping[str, re.Pattern[str]] = field(default_factory=dict)
    remedy: str = ""
    risk: str = ""
