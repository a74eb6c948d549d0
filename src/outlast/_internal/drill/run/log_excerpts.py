"""Extracts timestamped lines from the logs that managers, monitors and servers wrote during a run."""

from __future__ import annotations

import contextlib
import re
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config.traits import TRAITS
from outlast._internal.base.secrets import redacted_log
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.lab.clusters.service_registry import log_files
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.checkers.causes.rules import CauseRule
from outlast._internal.results.history.history import FaultRecord, LogExcerpt
from outlast._internal.results.history.log_text import (
    POSTGRESQL,
    LineGroups,
    fault_breaks_ns,
    source_of,
    time_lines,
)

SAID_MAX: Final = 400
"""The maximum number of notable log lines, such as errors and promotions, to keep for a run.

Lines that are kept because they match a ``CauseRule``, which recognises a known cause of failure, do not count.
"""
DECISIVE_MAX: Final = 200
"""The maximum number of lines to keep from one log that match the same pattern of a ``CauseRule``.

Half of them are the first matches, and half are the last.
"""
TEXT_CHARS_MAX: Final = 400
READ_BYTES_MAX: Final = 64 << 20
"""The maximum number of bytes that are read from the end of each log."""
_NOTABLE: Final = r"\b(?:WARN(?:ING)?|ERROR|FATAL|PANIC|CRITICAL)\b|\b(?:promot|demot|fenc|refus|failover)"
"""Matches a notable line in any program's log. Systems add phrases in ``SystemTraits.notable_log_phrases``."""


def notable_log_lines(
    cluster: Cluster,
    start_ns: int,
    end_ns: int,
    *,
    rules: Sequence[CauseRule] = (),
    faults: Sequence[FaultRecord] = (),
) -> tuple[LogExcerpt, ...]:
    """Return the notable lines of every member's logs between two monotonic times, in time order.

    The nodes' clocks are assumed to agree with this machine's clock.

    Args:
        rules: The rules that recognise causes of failure in logs. Lines that match their patterns are kept, up to
            ``DECISIVE_MAX`` per pattern and log, however many other lines there are. For a pattern whose ``at`` is
            "latest", the last match before ``start_ns`` is kept too.
        faults: Repeats of a line are not merged across the start or the healing of a fault.
    """
    wall_ns = time.time_ns() - now_ns()
    breaks_ns = fault_breaks_ns(faults)
    secrets = known_secrets(cluster)
    # Use the phrases of all systems, because an attached cluster, or a lab that runs the user's own files,
    # may run any system's programs.
    own = (re.escape(phrase) for traits in TRAITS.values() for phrase in traits.notable_log_phrases)
    notable = re.compile("|".join((_NOTABLE, *own)), re.IGNORECASE)
    wanted: dict[str, dict[re.Pattern[str], None]] = defaultdict(dict)
    patterns = [pattern for rule in rules for pattern in rule.patterns]
    for pattern in patterns:
        wanted[pattern.log][pattern.match] = None
    decisive: dict[LogExcerpt, None] = {}
    others: list[LogExcerpt] = []
    for member in cluster.spec.members():
        for name, path in log_files(cluster, member.name).items():
            states = [pattern.match for pattern in patterns if (pattern.log, pattern.at) == (name, "latest")]
            for at_ns, text in _last_matches(path, states, start_ns + wall_ns, secrets):
                decisive[LogExcerpt(at_ns - wall_ns, member.name, name, text, last_ns=at_ns - wall_ns)] = None
            groups = LineGroups(breaks_ns)
            for at_ns, text, is_timed in _lines(path, start_ns + wall_ns, end_ns + wall_ns, secrets):
                log = source_of(text, name)
                if (is_timed and notable.search(text)) or any(
                    pattern.search(text) for pattern in wanted[log]
                ):
                    groups.add(LogExcerpt(at_ns - wall_ns, member.name, log, text))
            lines = groups.lines()
            for log in {name, POSTGRESQL}:
                for expression in wanted[log]:
                    found = [line for line in lines if line.log == log and expression.search(line.text)]
                    decisive |= dict.fromkeys(found[: DECISIVE_MAX // 2] + found[-DECISIVE_MAX // 2 :])
            others += [line for line in lines if line not in decisive]
    kept = sorted(others, key=lambda line: line.at_ns)[:SAID_MAX]
    return tuple(sorted([*decisive, *kept], key=lambda line: line.at_ns))


def folded_lines(
    cluster: Cluster,
    member: str,
    start_ns: int,
    end_ns: int,
    faults: Sequence[FaultRecord] = (),
    *,
    break_ns: int = 0,
) -> list[LogExcerpt]:
    """Return the lines of one member's logs between two monotonic times, in time order, with repeats merged.

    Repeats are not merged across the start or the healing of a fault, nor across ``break_ns``.
    """
    wall_ns = time.time_ns() - now_ns()
    groups = LineGroups(sorted([*fault_breaks_ns(faults), break_ns]))
    secrets = known_secrets(cluster)
    for name, path in log_files(cluster, member).items():
        for at_ns, text, _is_timed in _lines(path, start_ns + wall_ns, end_ns + wall_ns, secrets):
            log = source_of(text, name)
            groups.add(LogExcerpt(at_ns - wall_ns, member, log, text))
    return sorted(groups.lines(), key=lambda line: line.at_ns)


def _last_matches(
    path: Path, patterns: Sequence[re.Pattern[str]], before_ns: int, secrets: Sequence[str]
) -> list[tuple[int, str]]:
    """Return the last line before a wall-clock time that matches each pattern, as (time in ns, text)."""
    if not patterns:
        return []
    last: dict[re.Pattern[str], tuple[int, str]] = {}
    for at_ns, text, _is_timed in _lines(path, 1, before_ns - 1, secrets):
        last |= {pattern: (at_ns, text) for pattern in patterns if pattern.search(text)}
    return list(last.values())


def _lines(path: Path, start_ns: int, end_ns: int, secrets: Sequence[str]) -> Iterator[tuple[int, str, bool]]:
    """Yield the lines of a log between two wall-clock times, as (time in ns, text, has its own timestamp).

    A long line is redacted before it is truncated, because part of a secret cannot be recognised.
    """
    with contextlib.suppress(OSError), path.open("rb") as file:
        file.seek(max(0, file.seek(0, 2) - READ_BYTES_MAX))
        for at_ns, text, is_timed in time_lines(file, time.time_ns()):
            if start_ns <= at_ns <= end_ns:
                if len(text) > TEXT_CHARS_MAX:
                    text = redacted_log(text, secrets)[:TEXT_CHARS_MAX]
                yield at_ns, text, is_timed
