"""Application workloads, through a failure of the primary's server."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from verdicts import assert_sound

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.prepare import plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.op import Outcome

pytestmark = pytest.mark.lab


def drill(workload: str) -> str:
    return "\n".join(
        (
            "name: loaded",
            f"workload: {workload}",
            "timeline:",
            "  - {at: 2s, fault: process_kill, on: primary}",
            "duration: 7s",
        )
    )


async def test_the_vectors_workload_reads_and_writes_through_a_failure(run: Any) -> None:
    outcome = await run(drill("{vectors: {clients: 4}}"))
    assert_sound(outcome.document.findings)
    ops = outcome.history.ops
    assert {"vectors", "vectors-read"} <= set(ops.f_names)
    document = outcome.report().to_document()
    assert document["acked"] > 50
    assert document["replicas_equal"] is True


async def test_unpaced_transactions_keep_clients_busy_and_none_is_lost(run: Any) -> None:
    """How many that makes a second depends on the machine, and is measured by ``bench load``."""
    outcome = await run(drill("{transactions: {clients: 16}}"))
    assert_sound(outcome.document.findings)
    ops = outcome.history.ops
    before = ops.outcome_is(Outcome.OK) & (ops.complete_ns < outcome.history.faults[0].started_ns)
    began_ns, ended_ns = ops.invoke_ns[before], ops.complete_ns[before]
    in_flight = (ended_ns - began_ns).sum() / (ended_ns.max() - began_ns.min())
    assert in_flight > 8, "clients that are not paced wait for an answer nearly all the time"


async def test_a_workload_without_its_tables_fails_with_the_servers_error(run: Any) -> None:
    with pytest.raises(
        ClusterError, match=r"cannot create the tables for the workload healthcare on .*audit_log"
    ):
        await run(drill("{healthcare: {clients: 4}}"))


@pytest.mark.slow
async def test_appointments_and_their_audit_rows_stay_consistent(store: Path, tmp_path: Path) -> None:
    spec = load_cluster("patroni", ["profile=fast", "dataset=healthcare"])
    file = tmp_path / "drill.yaml"
    file.write_text(drill("{healthcare: {clients: 4}}"))
    async with lifecycle.temporary(spec, "clinic", print, keep=False) as up:
        outcome = await run_drill(
            up.cluster,
            prepare_drill(plan_drill(load_drill(str(file)), spec), up.cluster),
            RunRequest(seed=1, say=print, new_folder=lambda _name: store),
        )
    assert outcome.verdict is Verdict.PASS, outcome.document.findings
    assert {"healthcare", "healthcare-read"} <= set(outcome.history.ops.f_names)
    assert outcome.history.final is not None
    assert set(outcome.history.final.contents[0].row_counts) == {"audit_log", "appointments"}


@pytest.mark.parametrize(("verdict", "code"), [(Verdict.FAIL, 1), (Verdict.INVALID, 2)])
async def test_a_workload_that_cannot_start_exits_with_the_code_of_its_verdict(
    run: Any, verdict: Verdict, code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "outlast._internal.drill.run.cluster_subject.invalidate_if_overloaded",
        lambda finding, *_: replace(finding, verdict=verdict),
    )
    with pytest.raises(ClusterError) as raised:
        await run(drill("{healthcare: {clients: 4}}"))
    assert raised.value.exit_code == code
