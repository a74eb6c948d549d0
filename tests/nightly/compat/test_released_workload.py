"""A workload written as the manual of 0.3.0 showed, on a real server."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest
from benchmarks.bare_postgres import Server
from released_extensions import released_extension
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads import WORKLOADS, WorkerConfig
from outlast._internal.drill.workloads.worker import make_worker
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import live_counts, read_ops

pytestmark = pytest.mark.lab


def test_a_released_workload_is_recorded_and_read_back(
    postgres: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with released_extension("workload") as module:
        notes = module.Notes()
    monkeypatch.setitem(WORKLOADS, notes.name, notes)
    for statement in notes.setup:
        postgres.query(statement)
    dsn = f"{postgres.dsn} target_session_attrs=read-write"
    worker = make_worker(
        WorkerConfig("w", str(tmp_path / "ops"), dsn, 2, workload=notes.name, params=dict(notes.params))
    )
    thread = threading.Thread(target=worker.run)
    thread.start()
    until(lambda: sum(one.ok for one in live_counts(tmp_path / "ops")) >= 50, "50 acknowledged operations")
    worker.stop()
    thread.join(scaled(20))
    ops = read_ops(tmp_path / "ops")
    acknowledged = {int(value) for value in ops.value[ops.outcome_is(Outcome.OK)]}
    assert acknowledged <= {row[0] for row in postgres.query(notes.values_sql)}
    assert len(acknowledged) >= 50
