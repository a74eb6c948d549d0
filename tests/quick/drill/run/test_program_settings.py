"""A run either honours a program's settings ``learn`` and ``unassisted``, or refuses them."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock, create_autospec

import pytest
from histories import Story

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.unaided import ClientRecovery
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import LoadContext
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.hosts.netns.host import NetnsHost
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.postgres.application import environment, session
from outlast._internal.results.checkers.availability.outage import Outage

FAULT_AGE_S = 60
DOWNTIME_LIMIT_S = 10


class SteadyCommits:
    """Stands in for the servers, which always show a commit of the program just now."""

    @property
    def work_ns(self) -> dict[str, list[int]]:
        return {"orders": [now_ns()]}


@pytest.fixture(autouse=True)
def _without_servers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(session, "CommitWatch", lambda *_: SteadyCommits())
    monkeypatch.setattr(session, "ActivityWatch", lambda *_: SimpleNamespace(fault_ns=0, last_seen=list))
    monkeypatch.setattr(session, "OutputWatch", lambda *_: SimpleNamespace(control=None))
    monkeypatch.setattr(session, "known_secrets", lambda _cluster: [])
    monkeypatch.setattr(session, "client_bin_dir", lambda _cluster: None)
    monkeypatch.setattr(environment, "program_environment", lambda *_, **_options: {"PATH": ""})


def lab_cluster(preset: str) -> SimpleNamespace:
    return SimpleNamespace(spec=load_cluster(preset), lab=SimpleNamespace(runtime="netns"))


def attached_cluster() -> Mock:
    cluster = create_autospec(ConfinesLoad, instance=True)
    cluster.spec = load_cluster("patroni")
    return cluster


def program_on(cluster, folder: Path, **settings):
    """Return the object that would manage a program with these settings during a run."""
    drill = stored_drill({"workload": {"command": {"argv": ["true"], **settings}}}, "test")
    context = LoadContext(cluster, Mock(NetnsHost, folder=folder), "libpq", folder)
    config = WorkerConfig(name="command", ops_folder=str(folder), dsn="", clients=1, workload="command")
    return WORKLOADS["command"].program_run(context, config, list(drill.workload.values()))


@pytest.mark.usefixtures("virtual_clock")
async def test_the_wait_after_a_fault_lasts_for_learn_even_beyond_the_downtime_limit(tmp_path: Path) -> None:
    learn_s = FAULT_AGE_S + 1
    program = program_on(lab_cluster("managed"), tmp_path, learn=learn_s)
    fault = SimpleNamespace(started_ns=now_ns() - FAULT_AGE_S * NS_PER_S, details={})
    program._activity.fault_ns, program._awaits_parts = fault.started_ns, True
    load = SimpleNamespace(
        slack_ns=program.slack_ns,
        last_acks=lambda: {"command": program.last_ack_ns()},
        recent_history=Story([]).history,
    )
    clients = ClientRecovery(load, [Outage(limit=DOWNTIME_LIMIT_S)], usual_s=30)

    assert await clients.before_healing(fault, [fault])
    assert now_ns() >= fault.started_ns + learn_s * NS_PER_S


async def test_a_learn_interval_that_has_passed_does_not_extend_the_wait(tmp_path: Path) -> None:
    program = program_on(lab_cluster("managed"), tmp_path, learn=FAULT_AGE_S / 2)
    program._activity.fault_ns = now_ns() - FAULT_AGE_S * NS_PER_S
    assert program.slack_ns(now_ns()) == 0


@pytest.mark.parametrize(("name", "value"), [("learn", "20s"), ("must_write", True)])
async def test_a_setting_that_needs_a_lab_is_refused_on_an_attached_cluster(tmp_path, name, value) -> None:
    form = {"url": "http://localhost:8000/orders", "form": {}}
    program_on(attached_cluster(), tmp_path, http=form)
    with pytest.raises(ConfigError, match="has no effect on an attached cluster") as refusal:
        program_on(attached_cluster(), tmp_path, http=form, **{name: value})
    assert refusal.value.key == f"workload.command.{name}"


async def test_unassisted_cannot_be_false_on_a_cluster_with_an_endpoint(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="cannot be false on a cluster with an endpoint") as refusal:
        program_on(lab_cluster("managed"), tmp_path, unassisted=False)
    assert refusal.value.key == "workload.command.unassisted"


@pytest.mark.parametrize(
    ("preset", "stated", "is_unassisted"),
    [("managed", {}, True), ("patroni", {}, False), ("patroni", {"unassisted": False}, False)],
)
async def test_only_a_cluster_with_an_endpoint_turns_unassisted_on(
    preset: str, stated: dict, is_unassisted: bool, tmp_path: Path
) -> None:
    assert program_on(lab_cluster(preset), tmp_path, **stated)._settings.unassisted is is_unassisted
