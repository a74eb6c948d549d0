"""Loads of applications, through a failure of the primary's server."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from verdicts import assert_sound

from outlast.checkers.base import Verdict
from outlast.clusters import lifecycle
from outlast.config import load_cluster, load_drill
from outlast.errors import ClusterError
from outlast.history.op import Outcome
from outlast.run.drill import run_drill
from outlast.run.prepare import plan_drill, prepare_drill
from outlast.run.request import RunRequest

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


async def test_vectors_survive_and_neighbours_are_found_on_the_way(run: Any) -> None:
    outcome = await run(drill("{vectors: {clients: 4}}"))
    assert_sound(outcome.document.findings)
    ops = outcome.history.ops
    assert {"vectors", "vectors-read"} <= set(ops.f_names)
    document = outcome.report().to_document()
    assert document["acked"] > 50
    assert document["replicas_equal"] is True


async def test_transactions_are_sent_as_fast_as_answers_come_and_none_is_lost(run: Any) -> None:
    """How many that makes a second depends on the machine, and is measured by ``bench load``."""
    outcome = await run(drill("{transactions: {clients: 16}}"))
    assert_sound(outcome.document.findings)
    ops = outcome.history.ops
    before = ops.outcome_is(Outcome.OK) & (ops.complete_ns < outcome.history.faults[0].started_ns)
    began_ns, ended_ns = ops.invoke_ns[before], ops.complete_ns[before]
    in_flight = (ended_ns - began_ns).sum() / (ended_ns.max() - began_ns.min())
    assert in_flight > 8, "clients that are not paced wait for an answer nearly all the time"


async def test_a_load_without_its_tables_is_refused_with_the_servers_words(run: Any) -> None:
    with pytest.raises(
        ClusterError, match=r"cannot create the tables for the workload healthcare on .*audit_log"
    ):
        await run(drill("{healthcare: {clients: 4}}"))


@pytest.mark.slow
async def test_appointments_and_their_log_lines_are_kept_together(store: Path, tmp_path: Path) -> None:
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
async def test_a_load_that_cannot_start_exits_as_its_stored_verdict_says(
    run: Any, verdict: Verdict, code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "outlast.run.cluster_subject.excused", lambda finding, *_: replace(finding, verdict=verdict)
    )
    with pytest.raises(ClusterError) as raised:
        await run(drill("{healthcare: {clients: 4}}"))
    assert raised.value.exit_code == code
