"""An assessment on disk with its runs and their logs, for the tests of its page."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from assessments import REFUSED_SSL, stuck_pooler_assessment
from pages import partition_history, stored_run

from outlast._internal.base.secrets import redacted_log
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.history.client_path import CLIENT_PATH, ClientPath, PathStage
from outlast._internal.results.history.log_summary import LOG_SUMMARY, LogSummary
from outlast._internal.results.history.log_text import START_TIME_NS

START_S = 1_767_323_045
HOSTS = ("pg-node-1", "pg-node-2", "pg-node-3")
PATH = ClientPath(
    (
        PathStage("keepalived", HOSTS, address="192.0.2.100"),
        PathStage("haproxy", HOSTS, 5000),
        PathStage("pgbouncer", HOSTS, 6432),
        PathStage("postgres", HOSTS, 5432),
    )
)
Logs = Mapping[tuple[str, str], Sequence[tuple[float, str]]]
"""The times and texts of lines, by host and program."""


def distinct_lines(count: int, padding: str = "") -> list[tuple[float, str]]:
    """Return lines over 16 s that differ in more than their numbers, so that none is merged."""
    letters = str.maketrans("0123456789", "ghijklmnop")
    return [(16 * n / count, f"INFO: item {str(n).translate(letters)}{padding}") for n in range(count)]


def run_with_logs(folder: Path, logs: Logs) -> str:
    """Store a run whose logs are redacted as those of a real one are, and return its directory."""
    names: dict[str, list[str]] = {}
    (folder / "logs").mkdir(parents=True)
    for (host, program), lines in logs.items():
        names.setdefault(host, []).append(program)
        stamped = [f"{datetime.fromtimestamp(START_S + at_s, UTC):%F %T.%f} {text}\n" for at_s, text in lines]
        (folder / f"logs/{host}-{program}.log").write_text(redacted_log("".join(stamped), ()))
    notes = {
        START_TIME_NS: START_S * 10**9,
        LOG_SUMMARY: LogSummary(logs=names).to_document(),
        CLIENT_PATH: PATH.to_document(),
    }
    return str(stored_run(folder, partition_history(every=0.2), notes=notes))


def stored_assessment(store: Path, more: Logs | None = None) -> Assessment:
    """Return ``stuck_pooler_assessment`` with a stored run for each failure. ``more`` adds to the failed one's logs."""
    logs = {
        ("pg-node-1", "patroni"): [(-60, "ERROR: at the start"), *distinct_lines(200)],
        ("pg-node-2", "pgbouncer"): [(1.0, "LOG process up"), (9.0, REFUSED_SSL), (9.5, REFUSED_SSL)],
    }
    failed = run_with_logs(store / "runs/a/failed", {**logs, **(more or {})})
    passed = run_with_logs(store / "runs/b/passed", {("pg-node-1", "patroni"): distinct_lines(20)})
    assessment = stuck_pooler_assessment(store=str(store))
    step, switchover = assessment.tested
    return replace(
        assessment,
        findings=(replace(assessment.findings[0], store=failed),),
        tested=(replace(step, store=failed), replace(switchover, store=passed)),
    )
