"""A timeout means "not known", a refusal means "down", and a long silence means "unreachable"."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest
from waiting import delay

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters.shown_view import patient_view
from outlast._internal.lab.interfaces.base import Cluster, ClusterView
from outlast._internal.lab.interfaces.patience import SILENCE_S, Patience, probing
from outlast._internal.monitoring.exporter.metrics import exposition
from outlast._internal.monitoring.exporter.node_watch import NodeWatch
from outlast._internal.monitoring.exporter.sample import NodeSample
from outlast._internal.monitoring.exporter.sql_probe import KeptConnection
from outlast._internal.monitoring.exporter.state import LabSamples
from outlast._internal.monitoring.exporter_service import config_for
from outlast._internal.postgres.soak.rotation import Rotation
from outlast._internal.testing.simulated_cluster import SimulatedCluster

pytestmark = pytest.mark.usefixtures("virtual_clock")

SPEC = load_cluster("patroni")
PRIMARY = NodeSample(False, 1, 1000, False, (), (), 3, 0, 0, 0, 10, 0, 0, 5, 0, 0, 0, 100)
FOREVER_S = 1e6


class SlowCluster(SimulatedCluster):
    """A cluster whose primary takes each of ``delays_s`` in turn to answer."""

    delays_s: list[float]

    async def view(self) -> ClusterView:
        view = await super().view()
        try:
            with probing(str(view.primary), 2.5) as timeout_s:
                await asyncio.wait_for(delay(self.delays_s.pop(0) if self.delays_s else 0), timeout_s)
        except TimeoutError:
            return replace(view, ready=False, primary=None, missing="no node accepts writes")
        return view


def slow_cluster(folder: Path, *delays_s: float) -> Cluster:
    cluster = SlowCluster(SPEC, folder)
    cluster.delays_s = list(delays_s)
    return cast(Cluster, cluster)


async def test_a_drills_view_keeps_its_short_timeout(tmp_path: Path) -> None:
    cluster = slow_cluster(tmp_path, 4, 4)
    assert (await patient_view(cluster)).primary == "pg-node-1"
    assert (await cluster.view()).primary is None


async def test_a_busy_machine_gets_more_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_PACE", "8")
    assert (await patient_view(slow_cluster(tmp_path, 15))).primary == "pg-node-1"


async def test_a_frozen_node_is_awaited_only_once(tmp_path: Path) -> None:
    cluster = slow_cluster(tmp_path, FOREVER_S, FOREVER_S)
    patience = Patience()
    await patient_view(cluster, patience)
    start_ns = now_ns()
    view = await patient_view(cluster, patience)
    assert seconds_between(start_ns, now_ns()) < SILENCE_S
    assert view.missing == "the primary is not known: pg-node-1 did not answer in time"


@pytest.mark.parametrize(("timeouts", "logged"), [(2, ["pg-node-2"]), (1000, [])])
async def test_the_soak_probes_again_until_the_new_primary_answers(
    tmp_path: Path, timeouts: int, logged: list[str]
) -> None:
    promoted: list[str] = []
    cluster = slow_cluster(tmp_path, 0, *[FOREVER_S] * timeouts)
    record = await Rotation(cluster, lambda *_: None, promoted.append).turn("pg-node-2", now_ns())
    assert promoted == logged
    assert record.effective == bool(logged), record.evidence


class ScriptedConnection:
    """Answers after each of the delays in turn. None is a refusal."""

    def __init__(self, delays_s: list[float | None]) -> None:
        self.delays_s = delays_s

    async def ask(self, *_arguments: Any) -> tuple[NodeSample, str]:
        delay_s = self.delays_s.pop(0) if self.delays_s else 0
        if delay_s is None:
            raise ConnectionRefusedError("refused")
        await delay(delay_s)
        return PRIMARY, ""

    def close(self) -> None:
        """There is nothing to close."""


@pytest.mark.parametrize("metric", ["outlast_node_up", "outlast_writable_nodes", "outlast_writable_up"])
@pytest.mark.parametrize(
    ("delays_s", "expected"),
    [([0, 3.5], [1, None, 1]), ([0, None], [1, 0, 1]), ([0, FOREVER_S, FOREVER_S], [1, None, 0, 1])],
)
async def test_a_metric_is_absent_while_a_node_is_slow_and_zero_while_it_is_down(
    metric: str, delays_s: list[float | None], expected: list[int | None]
) -> None:
    config = config_for(SPEC, "lab", "127.0.0.1", Path("pgpass"))
    state = LabSamples(replace(config, nodes=config.nodes[:1], candidates=()))
    values: list[float | None] = []

    def scrape() -> None:
        state.follow(now_ns())
        lines = [
            line
            for line in exposition(state).decode().splitlines()
            if line.startswith((f"{metric} ", f"{metric}{{"))
        ]
        value = float(lines[0].split()[-1]) if lines else None
        if values[-1:] != [value]:
            values.append(value)

    node = state.nodes["pg-node-1"]
    watch = NodeWatch(node, cast(KeptConnection, ScriptedConnection(list(delays_s))), "", scrape)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(watch.run(lambda: delay(1)), 15.2)
    assert values == expected
    assert node.downs == expected.count(0)
