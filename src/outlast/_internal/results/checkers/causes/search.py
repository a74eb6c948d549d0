"""Matches the patterns of a ``causes.yaml`` rule against the lines logged around a problem, such as an outage."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.causes.cause import Cause, QuotedLine
from outlast._internal.results.checkers.causes.rules import CauseRule, LinePattern
from outlast._internal.results.checkers.causes.symptoms import Symptom
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History, LogExcerpt
from outlast._internal.results.history.rule_settings import ON_HOST

LINES_MAX: Final = 6
LEAD_NS: Final = 2 * NS_PER_S
"""How long before the start of a problem, such as an outage, a log line can still count as its cause.

A cause is logged shortly before its effect, and some programs log timestamps only to the second.
"""
TRAIL_NS: Final = 3 * NS_PER_S // 2
FINDING_LOG: Final = "finding"
HOP_LOG: Final = "hops"
"""The log of the hops at which probes found writes stuck. Each line is ``PROBLEM PROGRAM: SENTENCE``."""


@dataclass(frozen=True, slots=True)
class LogSearch:
    """Searches log lines for the cause of one symptom, which is a problem such as an outage or lost writes.

    ``kinds`` gives the kind of each member that is not a database node, such as ``dcs`` or ``proxy``. ``settings``
    holds the cluster's settings as text, by dotted name.
    """

    symptom: Symptom
    lines: Sequence[LogExcerpt]
    kinds: Mapping[str, str]
    standbys: frozenset[str]
    settings: Mapping[str, str]

    def matched(
        self, when: Sequence[LinePattern], unless: Sequence[LinePattern]
    ) -> tuple[list[LogExcerpt], dict[str, str]] | None:
        """Return one matching log line for each pattern of ``when``, together with template values.

        The values fill the placeholders in the rule's messages. The result is None if a pattern of ``when`` does not
        match, or if a pattern of ``unless`` matches.
        """
        values = {
            "node": self.symptom.node,
            "outcome": self.symptom.outcome,
            "stale_node": self.symptom.stale_node,
            "entry": self.settings.get("entry.program", ""),
        }
        proof = []
        for pattern in when:
            found = self._first(pattern)
            if found is None:
                return None
            proof.append(found[0])
            values.setdefault("host", found[0].node)
            values |= {name: value or "" for name, value in found[1].groupdict().items() if name != "node"}
        if number := values.get("backend"):
            key = f"backend.{number}"
            known = self.settings.get(key) or self.settings.get(f"{key}{ON_HOST}{values['host']}")
            values["backend_host"] = known or f"backend {number}"
        return None if any(map(self._first, unless)) else (proof, values)

    def proved(self, rule: CauseRule, remedy: str | None, history: History) -> Cause | None:
        """Return the rule's cause if all its ``when`` patterns match and no ``unless`` pattern does, or else None."""
        if (matched := self.matched(rule.when, rule.unless)) is None:
            return None
        proof, values = matched
        proof += [found[0] for pattern in rule.quote if (found := self._first(pattern))]
        remedy = remedy and remedy.format_map(values)
        shown = quoted_lines((line for line in proof if line.log not in (FINDING_LOG, HOP_LOG)), history)
        lasted_s = max(0, proof[0].last_ns - proof[0].at_ns) / NS_PER_S
        is_permanent = rule.permanent and lasted_s >= rule.permanent_after_s
        return Cause(rule.id, rule.cause.format_map(values), shown, remedy, is_permanent)

    def moment_ns(self, pattern: LinePattern) -> int | None:
        """Return when a pattern first matched, or None."""
        found = self._first(pattern)
        return found[0].at_ns if found else None

    def waited_s(self, rule: CauseRule) -> float:
        """Return how long the clients waited because of this rule's cause, in seconds.

        Each pattern that has ``timer`` set contributes its earliest matching line. A line spans the time during which
        it repeated. A line that describes a fault spans the fault's duration. The result is the longest span, clipped
        to the symptom's period.

        For an outage, a span that ends well after the outage is ignored. The clients recovered during that span, so
        they were not waiting for its end.
        """
        symptom = self.symptom
        lines = [found[0] for pattern in rule.patterns if pattern.timer and (found := self._first(pattern))]
        spans_ns = (
            min(line.last_ns, symptom.end_ns) - max(line.at_ns, symptom.start_ns)
            for line in lines
            if symptom.kind != "outage" or line.last_ns <= symptom.end_ns + LEAD_NS
        )
        return max(spans_ns, default=0) / NS_PER_S

    def _first(self, pattern: LinePattern) -> tuple[LogExcerpt, re.Match[str]] | None:
        """Return the earliest line in the symptom's period that matches a pattern, with its regex match.

        The result is None unless the matching lines also meet the pattern's ``at`` and ``lasting``
        conditions.
        """
        symptom = self.symptom
        period = "until-end" if pattern.at in ("until-end", "latest") else "during"
        matching = [
            (line, match)
            for line in self.lines
            if line.log == pattern.log
            and self._is_of(line.node, pattern.node)
            and _in_time(line, period, symptom)
            and (match := pattern.match.search(line.text))
        ]
        if pattern.at == "latest":
            matching = sorted(matching, key=lambda found: max(found[0].at_ns, found[0].last_ns))[-1:]
        matching = [
            (line, match)
            for line, match in matching
            if self._fits_subject(match) and self._fits_settings(match)
        ]
        lines = [line for line, _ in matching]
        if pattern.node == "all-standbys":
            lines = list(_simultaneous(lines, self.standbys))
        if not any(_in_time(line, pattern.at, symptom) for line in lines):
            return None
        if pattern.lasting and not _is_lasting(lines, symptom):
            return None
        return min(matching, key=lambda found: found[0].at_ns)

    def _fits_subject(self, match: re.Match[str]) -> bool:
        """Return whether a matched log line is about the right node, according to the regex's named groups.

        A group named ``node`` must hold the name of the symptom's node. A group whose name starts with
        ``without_node`` holds a list of names, which must not include that node. The node may appear under its host
        name or under the cluster manager's name for it.
        """
        node, groups = self.symptom.node, match.groupdict()
        spellings = (node.lower(), self.settings.get(f"member.{node}", node).lower())
        names = {*spellings, *(re.sub(r"\W", "_", name) for name in spellings)}
        lists = [text for name, text in groups.items() if name.startswith("without_node") and text]
        listed = {name.strip(" '\"").lower() for text in lists for name in text.split(",")}
        return (groups.get("node") or node).lower() in names and names.isdisjoint(listed)

    def _fits_settings(self, match: re.Match[str]) -> bool:
        return all(
            text.lower() == self.settings.get(name.removeprefix("setting_"))
            for name, text in match.groupdict().items()
            if name.startswith("setting_") and text is not None
        )

    def _is_of(self, node: str, wanted: str) -> bool:
        if wanted in ("subject", "other"):
            return (node == self.symptom.node) == (wanted == "subject")
        if wanted == "all-standbys":
            return node in self.standbys
        if wanted == "entry":
            return node == self.settings.get("entry.host")
        return wanted in ("any", self.kinds.get(node))


def _simultaneous(lines: Sequence[LogExcerpt], nodes: frozenset[str]) -> Iterator[LogExcerpt]:
    """Yield one log line for each period in which every one of ``nodes`` kept repeating a message.

    Each of ``lines`` stands for a message that one node repeated from ``at_ns`` to ``last_ns``.
    """
    for line in lines:
        current = [other for other in lines if other.at_ns <= line.at_ns <= other.last_ns]
        if {other.node for other in current} == nodes:
            yield replace(line, last_ns=min(other.last_ns for other in current))


def _is_lasting(lines: Sequence[LogExcerpt], symptom: Symptom) -> bool:
    """Return whether the lines and their repeats span at least a quarter of the symptom's period."""
    first_ns = max(min(line.at_ns for line in lines), symptom.start_ns)
    last_ns = min(max(max(line.at_ns, line.last_ns) for line in lines), symptom.end_ns)
    return 4 * (last_ns - first_ns) >= symptom.end_ns - symptom.start_ns


def _in_time(line: LogExcerpt, at: str, symptom: Symptom) -> bool:
    """Return whether a line, or the span of its repeats, overlaps the given part of the symptom's period."""
    start_ns, end_ns = symptom.start_ns, symptom.end_ns
    since_ns, until_ns = {
        "during": (start_ns - LEAD_NS, end_ns + TRAIL_NS),
        "start": (start_ns - LEAD_NS, start_ns + TRAIL_NS),
        "first-quarter": (start_ns - LEAD_NS, (3 * start_ns + end_ns) // 4 + TRAIL_NS),
        "second-half": ((start_ns + end_ns) // 2, end_ns + TRAIL_NS),
        "end": (end_ns - LEAD_NS, end_ns + TRAIL_NS),
        "until-end": (0, end_ns + TRAIL_NS),
        "promotion": (symptom.serving_ns - 2 * LEAD_NS, symptom.serving_ns + TRAIL_NS),
        "serving": (max(start_ns, symptom.serving_ns), end_ns + TRAIL_NS),
        "latest": (0, end_ns + TRAIL_NS),
    }[at]
    return line.at_ns <= until_ns and max(line.at_ns, line.last_ns) >= since_ns


def quoted_lines(lines: Iterable[LogExcerpt], history: History) -> tuple[QuotedLine, ...]:
    """Return the first LINES_MAX different lines, in time order."""
    kept = sorted(list(dict.fromkeys(lines))[:LINES_MAX], key=lambda line: line.at_ns)
    return tuple(
        QuotedLine(round(seconds_in(history, line.at_ns), 3), line.node, line.log, line.text, line.times)
        for line in kept
    )
