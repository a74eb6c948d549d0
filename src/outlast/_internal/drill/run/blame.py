"""Gathers the evidence against a host while a failure lasts: the stuck hop, and the errors that the host logged."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.documents import JSON
from outlast._internal.base.secrets import redacted_log
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.cause_rules import refusal_patterns
from outlast._internal.drill.run.log_excerpts import folded_lines
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.lab.clusters.service_registry import log_files
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hooks import HasSideLogs
from outlast._internal.lab.interfaces.hops import ProbesHops, StuckHop, TracesPath
from outlast._internal.results.checkers.causes.novelty import (
    PAUSE_S_MAX,
    RECURRING_S,
    rank_lines,
    severity_of,
    summarise_logs,
)
from outlast._internal.results.checkers.causes.search import HOP_LOG
from outlast._internal.results.history.client_path import CLIENT_PATH
from outlast._internal.results.history.diagnosis import QuotedLogLine, Severity
from outlast._internal.results.history.history import FaultRecord, LogExcerpt, NodeObservation
from outlast._internal.results.history.log_summary import LogSummary

_LOG: Final = logging.getLogger("outlast.run.blame")
_TIMEOUT_S: Final = 12.0
_EXPLAINED: Final = ("commit-waits", "read-only", "misrouted")
"""The problems whose reason the probes have seen, so that a log line could only distract."""
_MAY_PREDATE_FAULT: Final = ("fails", "address-not-held", "address-kept")
"""The problems that a program may have had all along, and complained about only when it started."""
_BASELINE_NS: Final = 60 * NS_PER_S
"""How far back the logs are read to learn what was normal before a fault."""
_START_UP_NS: Final = 3600 * NS_PER_S
"""How long before the workload a stuck program's last complaint is sought. A reused lab may have started long ago."""
_OWN_LOGS: Final = ("fault", "entry", "commands", "firmware", "unsupported")
"""The logs of the programs that Outlast itself runs on the hosts."""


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
        _LOG.warning("warning: cannot probe the hops: %s", type(error).__name__)
        return None
    if hop is None:
        return None
    sentence = hop.sentence
    if hop.problem not in _EXPLAINED:
        logged = await asyncio.to_thread(_read_lines, cluster, hop.host, since_ns)
        errors = await asyncio.to_thread(_new_errors, cluster, logged, since_ns, hop.program)
        sentence = describe_hop(hop, errors)
    return replace(hop, sentence=redacted_log(sentence, known_secrets(cluster)))


def note_client_path(cluster: Cluster, route: str) -> dict[str, JSON]:
    """Return the entry for a run's notes that has the clients' path, or {} if that is not known."""
    if not isinstance(cluster, TracesPath):
        return {}
    try:
        return {CLIENT_PATH: cluster.client_path(route).to_document()}
    except Exception as error:  # noqa: BLE001 - a run and its verdict must not be lost to their picture
        _LOG.warning("warning: cannot trace the clients' path: %s", type(error).__name__)
        return {}


def describe_hop(hop: StuckHop, errors: Sequence[QuotedLogLine]) -> str:
    """Return what the probes saw, and the best of the hop's new errors.

    The probe's own error is left out if it began while that one kept recurring, as when stuck clients fill a pool.
    """
    if not errors:
        return hop.sentence
    best, sentence = errors[0], hop.sentence
    message = hop.error.rpartition(": ")[2]
    echoes = [line for line in errors if message and message in line.text]
    if best in echoes:
        return sentence
    if echoes and best.at_s < echoes[0].at_s <= best.until_s + PAUSE_S_MAX and best.lasted_s >= RECURRING_S:
        sentence = sentence.replace(f": {hop.error}", "", 1)
    return f"{sentence} {_quote(hop.host, best.program, best.text)}"


def hop_line(hop: StuckHop, at_ns: int) -> LogExcerpt:
    """Return a stuck hop as a line for ``RunRecord.waits``, from which the cause of an outage is found."""
    return LogExcerpt(at_ns, hop.host, HOP_LOG, f"{hop.problem} {hop.program}: {hop.sentence}", last_ns=at_ns)


def telling_error(
    cluster: Cluster, host: str, since_ns: int, program: str = "", *, of_election: bool = False
) -> str:
    """Return a sentence that quotes the best of the errors that are new on a host since a monotonic time, or "".

    Args:
        program: Whose log to read. By default, those of the manager, PostgreSQL and the user's scripts are read.
        of_election: Whether the error is to explain why the host was not promoted.
    """
    logged = _read_lines(cluster, host, since_ns)
    lines = _new_errors(cluster, logged, since_ns, program)
    quotes = [(line.program, line.text) for line in lines if line.severity is Severity.FATAL]
    if of_election:
        # The manager gives its reasons as plain information. The most specific patterns are listed first.
        recent = [line for line in reversed(logged) if line.at_ns >= since_ns]
        for pattern in refusal_patterns(cluster):
            quotes += [(line.log, line.text) for line in recent if pattern.search(line.text)]
    quotes += [(line.program, line.text) for line in lines]
    if not quotes:
        return ""
    log, text = quotes[0]
    return _quote(host, log, redacted_log(text, known_secrets(cluster)))


def summarise_run(
    cluster: Cluster,
    start_ns: int,
    faults: Sequence[FaultRecord],
    roles: Sequence[NodeObservation] = (),
    said: Sequence[LogExcerpt] = (),
) -> LogSummary:
    """Return the summary of all members' logs, for a workload that started at ``start_ns``.

    Args:
        roles: The samples of the nodes' roles.
        said: The run's notable lines, which include those from ``hop_line``.
    """
    fault_ns = min((fault.started_ns for fault in faults), default=start_ns)
    logs = {member.name: list(log_files(cluster, member.name)) for member in cluster.spec.members()}
    stuck = _list_stuck_programs(said)
    logged = []
    for host in logs:
        logged += _read_lines(cluster, host, fault_ns)
        if programs := tuple(hop.log for hop in stuck if hop.node == host):
            older = folded_lines(cluster, host, start_ns - _START_UP_NS, fault_ns - _BASELINE_NS)
            logged += [line for line in older if line.log.startswith(programs) and severity_of(line.text)]
    redact = partial(redacted_log, secrets=known_secrets(cluster))
    summary = summarise_logs(logged, logs, start_ns, fault_ns, redact, roles=roles, stuck=stuck)
    return replace(summary, logs=logs)


def _list_stuck_programs(said: Sequence[LogExcerpt]) -> list[LogExcerpt]:
    """Return the probed hops whose earlier complaints matter, each with its program as its ``log``."""
    stuck = []
    for line in said:
        problem, _, program = line.text.partition(":")[0].partition(" ")
        if line.log == HOP_LOG and program and problem in _MAY_PREDATE_FAULT:
            stuck.append(replace(line, log=program))
    return stuck


def _read_lines(cluster: Cluster, host: str, fault_ns: int) -> list[LogExcerpt]:
    """Return what a host's programs logged shortly before a fault, and since. The lines are not redacted."""
    lines = folded_lines(cluster, host, fault_ns - _BASELINE_NS, now_ns(), break_ns=fault_ns)
    return [line for line in lines if line.text and line.log not in _OWN_LOGS]


def _new_errors(
    cluster: Cluster, logged: Sequence[LogExcerpt], since_ns: int, program: str
) -> list[QuotedLogLine]:
    """Return the new warnings and errors of a program, or else of the database node, the best first."""
    redact = partial(redacted_log, secrets=known_secrets(cluster))
    errors = [line for line in summarise_logs(logged, (), since_ns, since_ns, redact).lines if line.severity]
    if program:
        return rank_lines(line for line in errors if line.program.startswith(program))
    other_logs = cluster.side_logs if isinstance(cluster, HasSideLogs) else ()
    return rank_lines(line for line in errors if line.program not in other_logs)


def _quote(host: str, log: str, text: str) -> str:
    return f"The {log} log of {host} has: {' '.join(text.split()).rstrip('.')}."
