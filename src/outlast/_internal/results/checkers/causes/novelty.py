"""Finds the log lines that are new, and ranks them.

Lines are compared by their templates, in which numbers, addresses and the names of hosts are masked. A message is
new if the other logs lack its template, or if it is a complaint that kept recurring for much longer than it did there.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.clock import seconds_between
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.causes.roles import READ_ONLY_REFUSAL, was_primary
from outlast._internal.results.history.diagnosis import QuotedLogLine, Severity
from outlast._internal.results.history.history import LogExcerpt, NodeObservation
from outlast._internal.results.history.log_summary import LogSummary
from outlast._internal.results.history.log_text import POSTGRESQL

LINES_SHOWN: Final = 3
_LINES_PER_LOG: Final = 15
RECURRING_S: Final = 10.0
PAUSE_S_MAX: Final = 20.0
"""The longest pause in a message that still keeps recurring. PgBouncer retries a login after 15 s."""
_LAST_COMPLAINTS: Final = 2
"""How many of a program's last complaints are quoted. The very last often gives only the consequence."""
_EARLIER: Final = "earlier-"
"""Starts the template of a complaint from before the fault. Passing runs have it too, but must not cancel it."""
_SAME_HOST_POINTS: Final = 2
_SAME_PROGRAM_POINTS: Final = 3

_WORD_WITH_DIGIT: Final = r"\b[^\W\d]*\d[\w.:/-]*"
_WARNING: Final = re.compile(r"(?i)\b(warn(ing)?|is down)\b")
_ERROR: Final = re.compile(
    r"(?i)\b((?<![/-])error(?!\.\w)|(?-i:\w+(Error|ERROR))(?!=)|alert(?!\()|fatal|panic|critical|failed|refused|denied"
    r"|cannot|could not|unable to|no such|not found|does not|is not a)\b"
)
"""Matches the words of an error and the names of exceptions, but not ``onerror=``, ``--on-error`` or ``error.log``."""
_SHELL_TRACE: Final = re.compile(r"\++ ")
"""Matches a command that ``set -x`` prints. Its words say nothing about its result."""
_PSQL_ERROR: Final = re.compile(r"(psql:\S+ )?ERROR: ")
_MILD_LEVEL: Final = re.compile(r'"level":"(warn|info)"|\bINFO\b')
_LOST_PEER: Final = re.compile(
    r"(?i)connection (refused|reset|to database failed)|timed out|\btimeout\b|no route to|closed the connection"
    r"|unable to (ping|(re)?connect)|request failed to|no server available|broken pipe|client lost"
    r"|failed to (connect to PostgreSQL|check replication)|get_query_result|health check failed|unable to determine"
)
"""Matches the errors that any lost peer causes, so that the fault alone may explain them."""
_ROUTINE: Final = re.compile(
    r"read-only transaction|database system is|administrator command|STATEMENT:|\.s\.PGSQL|^File \"|^raise "
    r"|\.history|cannot stat .*[0-9A-F]{24}|MaxRetryError|failed in logger|usermap|Loop time exceeded|request stats"
    r"|shadow information|exited with code 143|^ERROR:\s*$"
)
"""Matches what sound hosts also log around a failover. A single drill has no passing run to learn that from."""
_JSON_MESSAGE: Final = re.compile(r'"(?:level|msg|error)":"((?:[^"\\]|\\.)*)')
_UNIT_STATE: Final = re.compile(r"(?P<unit>\S+)\.service is (?P<state>active|inactive|failed)")


class _Templates:
    """Gives lines their templates and severities. Redaction is slow, so each template is examined only once."""

    def __init__(self, hosts: Collection[str], start_ns: int, redact: Callable[[str], str]) -> None:
        self._masked = re.compile(
            "|".join([*(rf"\b{re.escape(host)}\b" for host in hosts), _WORD_WITH_DIGIT])
        )
        self._start_ns = start_ns
        self._redact = redact
        self._seen: dict[tuple[str, str], tuple[str, Severity]] = {}

    def label(self, excerpt: LogExcerpt) -> QuotedLogLine:
        """Return a line whose text is not redacted yet. Its digest reveals nothing about a secret."""
        key = excerpt.log, self._masked.sub("#", excerpt.text)
        if key not in self._seen:
            template = self._masked.sub("#", f"{excerpt.log} {self._redact(excerpt.text)}")
            digest = hashlib.blake2s(template.encode(), digest_size=4).hexdigest()
            self._seen[key] = digest, severity_of(excerpt.text)
        digest, severity = self._seen[key]
        at_s = round(seconds_between(self._start_ns, excerpt.at_ns), 3)
        lasted_s = round(max(0.0, seconds_between(excerpt.at_ns, excerpt.last_ns)), 3)
        return QuotedLogLine(
            excerpt.node, excerpt.log, at_s, excerpt.text, digest, severity, lasted_s, excerpt.times
        )


def summarise_logs(
    logged: Sequence[LogExcerpt],
    hosts: Collection[str],
    start_ns: int,
    fault_ns: int,
    redact: Callable[[str], str] = str,
    *,
    roles: Sequence[NodeObservation] = (),
    stuck: Collection[LogExcerpt] = (),
) -> LogSummary:
    """Return the templates of some lines, and the lines that are new since a fault.

    Args:
        logged: The lines from before and after the fault. No repeats may be merged across it.
        start_ns: The time from which ``at_s`` counts.
        redact: Hides the secrets in a line. Leave it out only if the lines are redacted already.
        roles: The samples of the nodes' roles.
        stuck: The host, the program (as ``log``) and the time of each hop that probes found stuck. If such a program
            had not complained since the fault, its last complaints from before the fault are added.
    """
    templates = _Templates(hosts, start_ns, redact)
    before = _merge_repeats(templates.label(line) for line in logged if line.at_ns < fault_ns)
    after = _merge_repeats(templates.label(line) for line in logged if line.at_ns >= fault_ns)
    after = [_weigh_refusal(line, roles, start_ns) for line in after]
    new = sorted(_select_new(after, _measure_templates(before)), key=_rank)
    for hop in stuck:
        probed_s = seconds_between(start_ns, hop.at_ns)
        if all(line.at_s > probed_s for line in _list_complaints(new, hop.node, hop.log)):
            new[:0] = _last_complaints(before, hop.node, hop.log)
    best = []
    for line in limit_each_log(new, _LINES_PER_LOG):
        best.append(replace(line, text=_to_readable(redact(line.text))))
    return LogSummary(_measure_templates([*before, *after]), tuple(best))


def _weigh_refusal(line: QuotedLogLine, roles: Sequence[NodeObservation], start_ns: int) -> QuotedLogLine:
    """Make an error of a refused write if a script got it, or if the primary keeps logging it. Others are routine."""
    if READ_ONLY_REFUSAL not in line.text:
        return line
    if line.program == POSTGRESQL:
        until_ns = start_ns + int(line.until_s * NS_PER_S)
        since_ns = until_ns - int(RECURRING_S * NS_PER_S)
        is_error = line.lasted_s >= RECURRING_S and was_primary(roles, line.host, since_ns, until_ns)
    else:
        is_error = bool(_PSQL_ERROR.match(line.text))
    return replace(line, severity=Severity.ERROR) if is_error else line


def _list_complaints(lines: Iterable[QuotedLogLine], host: str, program: str) -> list[QuotedLogLine]:
    return [line for line in lines if line.severity and _is_from(line, host, program)]


def _is_from(line: QuotedLogLine, host: str, program: str) -> bool:
    return bool(program) and line.host == host and line.program.startswith(program)


def _last_complaints(lines: Iterable[QuotedLogLine], host: str, program: str) -> list[QuotedLogLine]:
    """Return a program's last complaint, and any just before it. They may be outdated, so they are only warnings."""
    complaints = sorted(_list_complaints(lines, host, program), key=lambda line: line.until_s)
    last = []
    for line in complaints[-_LAST_COMPLAINTS:]:
        if complaints[-1].until_s - line.until_s <= RECURRING_S:
            last.append(replace(line, template=_EARLIER + line.template, severity=Severity.WARNING))
    return last


def predates_fault(line: QuotedLogLine) -> bool:
    """Return whether a line is a stuck program's complaint from before the fault."""
    return line.template.startswith(_EARLIER)


def select_period(
    lines: Iterable[QuotedLogLine], from_s: float, until_s: float, host: str, program: str
) -> list[QuotedLogLine]:
    """Return the lines of a period, and what the stuck program last complained about before the fault."""
    selected = []
    for line in lines:
        is_earlier_complaint = predates_fault(line) and _is_from(line, host, program)
        if is_earlier_complaint or (line.until_s >= from_s and line.at_s <= until_s):
            selected.append(line)
    return selected


def drop_bystanders(
    lines: Iterable[QuotedLogLine], host: str, program: str, problem: str
) -> list[QuotedLogLine]:
    """Return the lines that are evidence beside a stuck hop: its own, and the errors of other programs.

    The other programs' warnings are mostly about the injected fault.

    Args:
        problem: What probes found wrong with the hop. If it is "", no hop is known, and all lines stay.
    """
    kept = []
    for line in lines:
        is_of_replication = problem == "commit-waits" and line.program.startswith(program)
        is_involved = not problem or is_of_replication or _is_from(line, host, program)
        if is_involved or line.severity >= Severity.ERROR:
            kept.append(line)
    return kept


def _to_readable(text: str) -> str:
    """Return a line with single spaces. Of a line in JSON, as etcd writes them, keep the level and the messages."""
    messages = _JSON_MESSAGE.findall(text) if text.startswith("{") else []
    if len(messages) > 1:
        text = ": ".join(messages)
    return " ".join(text.split())


def _select_new(lines: Sequence[QuotedLogLine], known: Mapping[str, float]) -> Iterator[QuotedLogLine]:
    last_outputs = _last_outputs_of_failed_units(lines)
    for line in lines:
        if line in last_outputs and not _LOST_PEER.search(line.text):
            yield replace(line, severity=Severity.FATAL)
        elif is_new(line, known):
            yield line
        elif line.severity is Severity.ERROR and line.lasted_s >= RECURRING_S:
            # A part that was broken all along may matter only since the fault.
            yield replace(line, severity=Severity.WARNING)


def is_new(line: QuotedLogLine, known: Mapping[str, float]) -> bool:
    """Return whether a line is new, compared with the ``templates`` of other logs."""
    if line.template not in known:
        return True
    return line.severity > Severity.INFO and line.lasted_s >= 2 * known[line.template] + RECURRING_S


def rank_lines(lines: Iterable[QuotedLogLine], host: str = "", program: str = "") -> list[QuotedLogLine]:
    """Return one line for each template, the best first.

    A line gains by its severity, by coming from the stuck host and program, and by recurring. Among equals, the
    earliest wins, because later errors tend to follow from it.
    """
    best: dict[str, QuotedLogLine] = {}
    for line in sorted(lines, key=lambda line: _rank(line, host, program)):
        best.setdefault(line.template, line)
    return list(best.values())


def limit_each_log(lines: Iterable[QuotedLogLine], count: int) -> list[QuotedLogLine]:
    """Return the first ``count`` lines of each log, so that a noisy program cannot crowd out the others."""
    seen: Counter[tuple[str, str]] = Counter()
    kept = []
    for line in lines:
        seen[line.host, line.program] += 1
        if seen[line.host, line.program] <= count:
            kept.append(line)
    return kept


def _rank(line: QuotedLogLine, host: str = "", program: str = "") -> tuple[int, float]:
    points = int(line.severity)
    if line.lasted_s >= RECURRING_S:
        points += 1
    if line.host == host:
        points += _SAME_HOST_POINTS
    if program and line.program.startswith(program) and host in ("", line.host):
        points += _SAME_PROGRAM_POINTS
    return -points, line.at_s


def _merge_repeats(logged: Iterable[QuotedLogLine]) -> list[QuotedLogLine]:
    """Return one line for each period in which a log kept repeating a template."""
    lines: list[QuotedLogLine] = []
    latest: dict[tuple[str, str], int] = {}
    for line in sorted(logged, key=lambda line: line.at_s):
        index = latest.get((line.host, line.template))
        if index is None or line.at_s - lines[index].until_s > PAUSE_S_MAX:
            latest[line.host, line.template] = len(lines)
            lines.append(line)
        else:
            first = lines[index]
            lasted_s = round(max(first.until_s, line.until_s) - first.at_s, 3)
            lines[index] = replace(first, lasted_s=lasted_s, times=first.times + line.times)
    return lines


def severity_of(text: str) -> Severity:
    """Return how bad a log line is, by its words."""
    is_error = _ERROR.search(text)
    if not (is_error or _WARNING.search(text)) or _ROUTINE.search(text) or _SHELL_TRACE.match(text):
        return Severity.INFO
    is_mild = _LOST_PEER.search(text) or _MILD_LEVEL.search(text)
    return Severity.ERROR if is_error and not is_mild else Severity.WARNING


def _measure_templates(lines: Iterable[QuotedLogLine]) -> dict[str, float]:
    lengths_s: dict[str, float] = {}
    for line in lines:
        lengths_s[line.template] = max(round(line.lasted_s), lengths_s.get(line.template, 0))
    return lengths_s


def _last_outputs_of_failed_units(lines: Sequence[QuotedLogLine]) -> list[QuotedLogLine]:
    """Return the last error, or else the last line, of each unit that is left failed. systemd logs only a status."""
    states = {}
    outputs: dict[tuple[str, str], QuotedLogLine] = {}
    for line in sorted(lines, key=lambda line: line.until_s):
        previous = outputs.get((line.host, line.program))
        if change := _UNIT_STATE.search(line.text):
            states[line.host, change["unit"]] = change["state"]
        elif previous is None or line.severity >= previous.severity or line.until_s - previous.until_s > 1:
            outputs[line.host, line.program] = line
    last = []
    for (host, unit), state in states.items():
        if state == "failed":
            last += [line for line in outputs.values() if line.host == host and line.program in unit]
    return last
