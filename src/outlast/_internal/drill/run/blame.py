"""Gathers the evidence against a host while a failure lasts: the stuck hop, and the errors that the host logged."""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.secrets import redacted_log
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.cause_rules import refusal_patterns
from outlast._internal.drill.run.log_excerpts import folded_lines
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hooks import HasSideLogs
from outlast._internal.lab.interfaces.hops import ProbesHops, StuckHop
from outlast._internal.results.checkers.causes.search import HOP_LOG
from outlast._internal.results.history.history import LogExcerpt

_TIMEOUT_S: Final = 12.0
_SAME_ENDING: Final = 40
"""A log line is not quoted if it ends with this many characters of the error that the probe got."""
_LASTING: Final = re.compile(
    r"(?i)no such file|not found|does not exist|permission denied|authentication failed|pg_hba|could not resolve"
    r"|not support|not a child of|forked off|already been removed|pg_rewind: (error|fatal)|cannot bind"
)
"""Matches the errors that do not pass with time."""
_DIVERGED: Final = re.compile(r"not a child of|forked off")
"""Matches what a standby logs because it was passed over, which does not explain why it was."""
_SEVERE: Final = re.compile(r"(?i)\b(error|fatal|panic|critical|alert|failed|unable to|is down)\b")
_ROUTINE: Final = re.compile(
    r"read-only transaction|database system is|administrator command|STATEMENT:|\.s\.PGSQL|^File \"|^raise "
    r"|\.history|cannot stat .*[0-9A-F]{24}|(?i:etcd)|MaxRetryError|Request failed to|failed in logger|usermap"
)
"""Matches the errors that a sound host also logs around a failover."""
_UNIT_STATE: Final = re.compile(r"(?P<unit>\S+)\.service is (?P<state>active|inactive|failed)")


async def probe_hops(cluster: Cluster, since_ns: int, route: str = "") -> StuckHop | None:
    """Return the hop at which writes are stuck, with what it has logged since a monotonic time, redacted.

    The result is None if there is no primary, every hop works, or the cluster cannot be probed.
    """
    if not isinstance(cluster, ProbesHops):
        return None
    try:
        async with asyncio.timeout(scaled(_TIMEOUT_S)):
            hop = await cluster.stuck_hop(route)
    except Exception as error:  # noqa: BLE001 - a run and its verdict must not be lost to their explanation
        logging.getLogger("outlast.run.blame").warning(
            "warning: cannot probe the hops: %s", type(error).__name__
        )
        return None
    if hop is None:
        return None
    sentence = hop.sentence
    logged = await asyncio.to_thread(telling_error, cluster, hop.host, since_ns, hop.program)
    if logged and hop.problem != "commit-waits" and not sentence.endswith(logged[-_SAME_ENDING:]):
        sentence += f" {logged}"
    return replace(hop, sentence=redacted_log(sentence, known_secrets(cluster)))


def hop_line(hop: StuckHop, at_ns: int) -> LogExcerpt:
    """Return a stuck hop as a line for ``RunRecord.waits``, from which the cause of an outage is found."""
    return LogExcerpt(at_ns, hop.host, HOP_LOG, f"{hop.problem} {hop.program}: {hop.sentence}", last_ns=at_ns)


def telling_error(
    cluster: Cluster, host: str, since_ns: int, program: str = "", *, of_election: bool = False
) -> str:
    """Return a sentence that quotes the most telling error that a host has logged since a monotonic time, or "".

    An error that does not pass with time is preferred, then the last output of a unit that has failed, and then the
    manager's reason for not promoting the host. Among equals, the latest wins. Secrets are redacted.

    Args:
        program: Whose log to read. By default, those of the manager, PostgreSQL and the user's scripts are read.
        of_election: Whether the error is to explain why the host was not promoted.
    """
    refusals = () if program else refusal_patterns(cluster)
    lines = folded_lines(cluster, host, since_ns, now_ns())
    last_outputs = _last_outputs_of_failed_units(lines)

    def weight(line: LogExcerpt) -> tuple[bool, bool, int, bool]:
        is_lasting = _LASTING.search(line.text) and not (of_election and _DIVERGED.search(line.text))
        # The most specific reasons are listed first.
        ranks = [rank for rank, pattern in enumerate(reversed(refusals), 1) if pattern.search(line.text)]
        return bool(is_lasting), line in last_outputs, max(ranks, default=0), bool(_SEVERE.search(line.text))

    errors = []
    other_logs = cluster.side_logs if isinstance(cluster, HasSideLogs) else ()
    for line in lines:
        is_wanted = line.log.startswith(program) if program else line.log not in other_logs
        if is_wanted and any(weight(line)) and not _ROUTINE.search(line.text):
            errors.append(line)
    if not errors:
        return ""
    line = max(errors, key=lambda line: (weight(line), line.last_ns))
    text = " ".join(redacted_log(line.text, known_secrets(cluster)).split())
    return f"The {line.log} log of {host} has: {text.rstrip('.')}."


def _last_outputs_of_failed_units(lines: Sequence[LogExcerpt]) -> list[LogExcerpt]:
    """Return the last error, or else the last line, of each unit that is left failed. systemd logs only a status."""
    states = {}
    outputs: dict[str, LogExcerpt] = {}
    for line in sorted(lines, key=lambda line: line.last_ns):
        if change := _UNIT_STATE.search(line.text):
            states[change["unit"]] = change["state"]
        elif _SEVERE.search(line.text) or not _is_recent_error(outputs.get(line.log), line.last_ns):
            outputs[line.log] = line
    failed = [unit for unit, state in states.items() if state == "failed"]
    return [line for log, line in outputs.items() if any(log in unit for unit in failed)]


def _is_recent_error(line: LogExcerpt | None, at_ns: int) -> bool:
    return line is not None and at_ns - line.last_ns < NS_PER_S and bool(_SEVERE.search(line.text))
