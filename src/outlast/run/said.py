"""What managers, monitors and servers said in their logs while a run lasted: their own reasons, with their times."""

from __future__ import annotations

import contextlib
import json
import re
import time
from bisect import bisect
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from outlast.checkers.causes.rules import CauseRule
from outlast.clock import now_ns
from outlast.clusters.service_registry import log_files
from outlast.config.traits import TRAITS
from outlast.history.history import FaultRecord, Said
from outlast.systems.base import Cluster
from outlast.units import NS_PER_S

SAID_MAX: Final = 400
"""Of the lines that no rule looks for."""
DECISIVE_MAX: Final = 200
"""Of the lines that one pattern of a rule finds in one log: the first half of this many, and the last."""
TEXT_CHARS_MAX: Final = 400
READ_BYTES_MAX: Final = 64 << 20
"""Of each log, from its end."""
PAUSE_NS: Final = 12 * NS_PER_S
"""A line that returns after a longer pause is a new event. Patroni repeats itself every 10 s by default."""

_LINE: Final = re.compile(
    r"\[?(?:(?P<date>\d{4}-\d\d-\d\d)[ T])?(?P<time>\d\d:\d\d:\d\d(?:[.,]\d+)?)"
    r"(?: ?(?:GMT|UTC|Z)|\+00:00)?[\]:]?\s*(?P<text>.*)"
)
"""As Patroni, PostgreSQL, the proxies, repmgrd, pg_autoctl and raftlog begin a line; the last two give no date."""
_COMPACT_TIME: Final = re.compile(r"^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z")
"""As ``clock.timestamp`` prints a time."""

_POSTGRESQL: Final = "postgresql"
_OF_POSTGRESQL: Final = re.compile(r"\[\d+\] .{0,80}?\b(?:LOG|WARNING|ERROR|FATAL|PANIC|DETAIL|HINT):  ")
"""A server that its manager has started writes into the manager's log."""

_NOTABLE: Final = r"\b(?:WARN(?:ING)?|ERROR|FATAL|PANIC|CRITICAL)\b|\b(?:promot|demot|fenc|refus|failover)"
"""Notable in the log of any program. Systems add their own in ``SystemTraits.notable_log_phrases``."""

_CHANGING: Final = re.compile(r"(?<![\w-])(?<!node )[0-9A-F]*\d[0-9A-F/.:]*")
"""Figures, except those that are part of a name or that number a node."""


class LineGroups:
    """Folds the repeats of a line into its first occurrence. Lines are added in time order for each log.

    Args:
        breaks_ns: Moments after which a line is a new event even without a pause, in order.
    """

    def __init__(self, breaks_ns: Sequence[int] = ()) -> None:
        self._breaks_ns = breaks_ns
        self._lines: list[Said] = []
        self._open: dict[tuple[str, str, str, int], int] = {}

    def add(self, line: Said) -> None:
        """Add one line."""
        key = (line.node, line.log, _CHANGING.sub("#", line.text), bisect(self._breaks_ns, line.at_ns))
        place = self._open.get(key)
        if place is None or line.at_ns - self._lines[place].last_ns > PAUSE_NS:
            self._open[key] = len(self._lines)
            self._lines.append(replace(line, last_ns=line.at_ns))
        else:
            first = self._lines[place]
            self._lines[place] = replace(first, times=first.times + 1, last_ns=line.at_ns)

    def lines(self) -> tuple[Said, ...]:
        """Return the folded lines."""
        return tuple(self._lines)


def what_was_said(
    cluster: Cluster,
    start_ns: int,
    end_ns: int,
    *,
    rules: Sequence[CauseRule] = (),
    faults: Sequence[FaultRecord] = (),
) -> tuple[Said, ...]:
    """Return the notable lines of every member's logs between two monotonic moments, in time order.

    The nodes' clocks are taken for the machine's.

    Args:
        cluster: Whose logs to read.
        start_ns: The earliest time of a line.
        end_ns: The latest time of a line.
        rules: The lines that these look for are kept, however many others there are.
        faults: Repeats of a line are not folded across the start or the healing of a fault.
    """
    wall_ns = time.time_ns() - now_ns()
    breaks_ns = _breaks_ns(faults)
    # All systems' phrases apply, because an attached or as-written cluster may run any of their programs.
    own = (re.escape(phrase) for traits in TRAITS.values() for phrase in traits.notable_log_phrases)
    notable = re.compile("|".join((_NOTABLE, *own)), re.IGNORECASE)
    wanted: dict[str, dict[re.Pattern[str], None]] = defaultdict(dict)
    for pattern in (pattern for rule in rules for pattern in rule.patterns):
        wanted[pattern.log][pattern.match] = None
    decisive: dict[Said, None] = {}
    others: list[Said] = []
    for member in cluster.spec.members():
        for name, path in log_files(cluster, member.name).items():
            groups = LineGroups(breaks_ns)
            for at_ns, text, is_timed in _lines(path, start_ns + wall_ns, end_ns + wall_ns):
                log = _POSTGRESQL if _OF_POSTGRESQL.match(text) else name
                if (is_timed and notable.search(text)) or any(one.search(text) for one in wanted[log]):
                    groups.add(Said(at_ns - wall_ns, member.name, log, text))
            lines = groups.lines()
            for log in {name, _POSTGRESQL}:
                for one in wanted[log]:
                    found = [line for line in lines if line.log == log and one.search(line.text)]
                    decisive |= dict.fromkeys(found[: DECISIVE_MAX // 2] + found[-DECISIVE_MAX // 2 :])
            others += [line for line in lines if line not in decisive]
    kept = sorted(others, key=lambda line: line.at_ns)[:SAID_MAX]
    return tuple(sorted([*decisive, *kept], key=lambda line: line.at_ns))


def folded_lines(
    cluster: Cluster, member: str, start_ns: int, end_ns: int, faults: Sequence[FaultRecord] = ()
) -> list[Said]:
    """Return all lines of one member's logs between two monotonic moments, in time order, with repeats folded."""
    wall_ns = time.time_ns() - now_ns()
    groups = LineGroups(_breaks_ns(faults))
    for name, path in log_files(cluster, member).items():
        for at_ns, text, _is_timed in _lines(path, start_ns + wall_ns, end_ns + wall_ns):
            log = _POSTGRESQL if _OF_POSTGRESQL.match(text) else name
            groups.add(Said(at_ns - wall_ns, member, log, text))
    return sorted(groups.lines(), key=lambda line: line.at_ns)


def _breaks_ns(faults: Sequence[FaultRecord]) -> list[int]:
    return sorted(filter(None, (at_ns for f in faults for at_ns in (f.started_ns, f.healing_ns))))


def _lines(path: Path, start_ns: int, end_ns: int) -> Iterator[tuple[int, str, bool]]:
    """Yield the wall time in ns and the text of a log's lines between two wall times, and whether the time is its own.

    A line without a time, such as the output of pg_rewind in Patroni's log, has that of the line before it.
    """
    at_ns = 0
    with contextlib.suppress(OSError), path.open("rb") as file:
        file.seek(max(0, file.seek(0, 2) - READ_BYTES_MAX))
        for raw in file:
            line = raw.decode(errors="replace").rstrip()
            moment = _moment(line, end_ns)
            at_ns, text = moment or (at_ns, line.strip())
            if start_ns <= at_ns <= end_ns:
                yield at_ns, text[:TEXT_CHARS_MAX], moment is not None


def _moment(line: str, end_ns: int) -> tuple[int, str] | None:
    """Return the wall time of a line and what it says; None for one without a time. end_ns: the run's, for a date."""
    if line.startswith("{"):  # etcd's
        try:
            told = json.loads(line)
            at = datetime.fromisoformat(str(told["ts"]))
            text = f"{str(told['level']).upper()}: {told['msg']} {told.get('error', '')}".strip()
        except (ValueError, KeyError, TypeError):
            return None
    else:
        match = _LINE.match(_COMPACT_TIME.sub(r"\1-\2-\3 \4:\5:\6", line))
        if match is None:
            return None
        date = match["date"] or datetime.fromtimestamp(end_ns / NS_PER_S, UTC).date().isoformat()
        try:
            at = datetime.fromisoformat(f"{date}T{match['time'].replace(',', '.')}")
        except ValueError:
            return None
        text = match["text"]
    at = at if at.tzinfo is not None else at.replace(tzinfo=UTC)
    return int(at.timestamp() * NS_PER_S), text
