"""Log lines of managers and servers are kept with their times, and quoted if no failover happened."""

from __future__ import annotations

import re
import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest
from histories import Row, Story, fault, s, steady

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.cause_rules import rules_of
from outlast._internal.drill.run.collected_logs import collect_logs
from outlast._internal.drill.run.log_excerpts import SAID_MAX, TEXT_CHARS_MAX, notable_log_lines
from outlast._internal.drill.run.node_logs import LOG_BYTES_MAX, store_logs
from outlast._internal.lab.interfaces.remote import CollectedLogs
from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.causes.rules import CauseRule, LinePattern
from outlast._internal.results.checkers.log_evidence import quoted
from outlast._internal.results.history.history import LogExcerpt
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.store import RunDocument, load_run, save_run
from outlast._internal.results.report.html.page import run_page

PASSWORD = "Xy7-generated-for-the-lab"
REFUSAL = "INFO: My wal position exceeds maximum replication lag"


def cluster_of(logs: dict[str, Path], monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return a cluster of one node that has these logs."""
    for module in ("outlast._internal.drill.run.log_excerpts", "outlast._internal.drill.run.node_logs"):
        monkeypatch.setattr(f"{module}.log_files", lambda _cluster, _name: logs)
    return SimpleNamespace(
        spec=ClusterSpec(system="streaming", nodes=["pg-node-2"]),
        credentials=SimpleNamespace(passwords={"app": PASSWORD}),
    )


def written(at: datetime, fraction: str, rest: str) -> str:
    return f"{at:%Y-%m-%d %H:%M:%S}{fraction}{rest}"


def test_relevant_log_lines_are_kept_once_with_their_time_and_count(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    at = datetime.fromtimestamp(time.time(), UTC).replace(microsecond=0)
    texts = {
        "patroni": [written(at, ",123", f" {REFUSAL}")] * 3 + [written(at, ",9", " INFO: no action")],
        "postgresql": [written(at, ".250", " GMT [38] FATAL:  the database system is starting up")],
        "pg_autoctl": [f"{at:%H:%M:%S} 17 INFO  the keeper is in state report_lsn"],
        "etcd": [f'{{"level":"warn","ts":"{at:%Y-%m-%dT%H:%M:%S}.500Z","msg":"lost leader"}}', "{no json"],
        "odd": ["2026-99-99 99:99:99 FATAL: no such day", "without a time: FATAL"],
    }
    logs = {}
    for name, lines in texts.items():
        logs[name] = tmp_path / name
        logs[name].write_text("\n".join(lines))
    wall_ns = time.time_ns() - now_ns()
    start = int(at.timestamp()) * NS_PER_S - wall_ns
    found = notable_log_lines(cluster_of(logs, monkeypatch), start - NS_PER_S // 2, start + NS_PER_S)
    assert [(said.log, said.text, said.times) for said in found] == [
        ("pg_autoctl", "17 INFO  the keeper is in state report_lsn", 1),
        ("patroni", REFUSAL, 3),
        ("postgresql", "[38] FATAL:  the database system is starting up", 1),
        ("etcd", "WARN: lost leader", 1),
    ]
    assert found[1].at_ns == pytest.approx(start + 123_000_000, abs=5_000_000)
    assert notable_log_lines(cluster_of(logs, monkeypatch), start - 9 * NS_PER_S, start - NS_PER_S) == ()


def collected(
    log: str, lines: list[tuple[int, str]], folder: Path, monkeypatch: pytest.MonkeyPatch
) -> list[LogExcerpt]:
    """Return what is kept of a log whose lines start at the given offsets into a run that began 100 s ago."""
    began = datetime.now(UTC) - timedelta(seconds=100)
    path = folder / log
    path.write_text("\n".join(written(began + timedelta(seconds=at), "", text) for at, text in lines))
    cluster = cluster_of({log: path}, monkeypatch)
    return list(notable_log_lines(cluster, now_ns() - 200 * NS_PER_S, now_ns(), rules=rules_of("patroni")))


def test_a_decisive_line_is_kept_behind_and_before_any_number_of_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    panic = ".108 GMT [84] PANIC:  could not write to log file: No space left on device"
    noise = [(1, f",1 ERROR: kind{number} failed") for number in range(2 * SAID_MAX)]
    echoes = [(3, f",1 ERROR: {'echo ' * 200}")] * (LOG_BYTES_MAX // 1000)
    kept = collected("patroni", [*noise, (2, panic), *echoes], tmp_path, monkeypatch)
    assert len(kept) == SAID_MAX + 1
    assert (kept[-1].log, "No space left" in kept[-1].text) == ("postgresql", True)


def test_a_line_that_returns_after_a_pause_or_names_another_node_is_a_new_event(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    events = [(1, "pg-node-1"), (2, "pg-node-1"), (3, "pg-node-2"), (60, "pg-node-1")]
    lines = [(at, f".1+00:00 Server write/{node} is DOWN, check duration: {at}ms") for at, node in events]
    kept = collected("haproxy", lines, tmp_path, monkeypatch)
    assert [(line.text.split()[1], line.times) for line in kept] == [
        ("write/pg-node-1", 2),
        ("write/pg-node-2", 1),
        ("write/pg-node-1", 1),
    ]


def test_only_the_end_of_a_long_log_is_stored_and_marked_as_truncated(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = tmp_path / "patroni.log"
    log.write_bytes(b"a line of a log\n" * (LOG_BYTES_MAX // 10))
    cluster = cluster_of({"patroni": log, "gone": tmp_path / "gone"}, monkeypatch)
    cluster.lab, cluster.credentials = SimpleNamespace(hosts={}), SimpleNamespace(passwords={})
    cluster.spec = ClusterSpec(system="streaming", nodes=["pg-node-2"])
    store_logs(cluster, tmp_path)
    (stored,) = (tmp_path / "logs").iterdir()
    text = stored.read_text()
    assert stored.name == "pg-node-2-patroni.log"
    assert len(text) < LOG_BYTES_MAX + 100
    assert text.startswith("… ")
    assert text.endswith("a line of a log\n")


def test_an_outage_without_a_promotion_quotes_its_reason_and_so_does_the_page(tmp_path: Path) -> None:
    said = (
        LogExcerpt(s(1), "n1", "patroni", "WARNING: early"),
        LogExcerpt(s(4), "n2", "patroni", REFUSAL, 30),
    )
    asked = [Row(500 + number, 3.1 + number, outcome=Outcome.FAIL) for number in range(56)]
    history = replace(Story([*steady(0, 3), *asked], faults=[fault(3)], end=60).history(), said=said)
    finding = quoted(Outage("append", 10).check(history, 0), history)
    assert finding.verdict is Verdict.FAIL
    assert finding.evidence[-1].message == f"4.000 s: patroni on n2: {REFUSAL} (30 times)"
    assert not any("early" in one.message for one in finding.evidence)
    save_run(tmp_path, history, RunDocument("d", "patroni", "fast", 1, "", "", verdict="fail"))
    assert load_run(tmp_path)[0].said == said
    assert REFUSAL in run_page(*load_run(tmp_path), tmp_path)


def test_the_last_change_of_the_synchronous_set_before_the_workload_is_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    at = datetime.fromtimestamp(time.time(), UTC) - timedelta(minutes=10)
    texts = [f"INFO: Synchronous standby status assigned to ['{name}']" for name in ("db2", "db3")]
    (tmp_path / "log").write_text("\n".join(written(at, ",123", f" {text}") for text in [*texts, REFUSAL]))
    pattern = LinePattern("patroni", re.compile("status assigned"), at="latest")
    cluster = cluster_of({"patroni": tmp_path / "log"}, monkeypatch)
    found = notable_log_lines(
        cluster, now_ns() - NS_PER_S, now_ns(), rules=[CauseRule("r", (), "", (pattern,))]
    )
    assert [line.text for line in found] == texts[1:]


def test_a_truncated_line_keeps_no_part_of_a_secret(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = " ERROR: ".ljust(TEXT_CHARS_MAX - 10, ".") + PASSWORD
    (line,) = collected("patroni", [(1, text)], tmp_path, monkeypatch)
    assert line.text.endswith("REDACTED")


def test_lines_without_a_date_are_kept_across_midnight(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wall_ns = int(datetime(2025, 1, 2, 0, 0, 30, tzinfo=UTC).timestamp()) * NS_PER_S
    monkeypatch.setattr(
        "outlast._internal.drill.run.log_excerpts.time", SimpleNamespace(time_ns=lambda: wall_ns)
    )
    log = tmp_path / "log"
    log.write_text("23:50:00 ERROR too early\n23:59:50 ERROR before\n00:00:10 ERROR after\n")
    found = notable_log_lines(
        cluster_of({"pg_autoctl": log}, monkeypatch), now_ns() - 60 * NS_PER_S, now_ns()
    )
    assert [line.text for line in found] == ["ERROR before", "ERROR after"]


async def test_collected_lines_events_and_notes_are_redacted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    text, log = f"cannot log in with {PASSWORD}", tmp_path / "patroni.log"
    log.write_text(written(datetime.fromtimestamp(time.time(), UTC), "", f" {text}"))
    cluster = cluster_of({"patroni": log}, monkeypatch)
    event = LogExcerpt(now_ns(), "pg-node-2", "Warning", text)
    cluster.collect_logs = AsyncMock(return_value=CollectedLogs((event,), (text,)))
    notes = await collect_logs(cluster, tmp_path, now_ns() - 60 * NS_PER_S, ())
    assert str(notes).count("cannot log in with REDACTED") == 3
    assert PASSWORD not in (tmp_path / "logs" / "events.log").read_text()
