"""A fault can name the process ``manager``, which stands for whatever manages the server on a node."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import cast
from unittest.mock import AsyncMock

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, Injection
from outlast._internal.drill.faults.process.crash_loop import CrashLoop
from outlast._internal.drill.faults.process.process_signal import process_name
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.systems.patroni.cluster import PatroniCluster
from outlast._internal.systems.pg_auto_failover.cluster import PgAutoFailoverCluster


def made(system: str) -> Cluster:
    kind = PatroniCluster if system == "patroni" else PgAutoFailoverCluster
    return kind(cast(Lab, None), load_cluster(system), Credentials({}, Path()))


@pytest.mark.parametrize(
    ("system", "node", "manager"),
    [("patroni", "pg-node-1", "patroni"), ("pg_auto_failover", "postgres-primary", "pg_autoctl")],
)
def test_manager_resolves_to_the_systems_manager_process(system: str, node: str, manager: str) -> None:
    assert process_name(made(system), node, "manager") == manager
    assert process_name(made(system), node, "postgres") == "postgres"


def test_another_systems_manager_is_refused_by_name() -> None:
    with pytest.raises(ConfigError, match="has no process named patroni"):
        process_name(made("pg_auto_failover"), "postgres-primary", "patroni")


async def test_a_crash_loop_has_no_effect_on_a_process_that_was_not_running() -> None:
    agent = SimpleNamespace(pid=7, name="fault:crash", state="S")
    host = SimpleNamespace(name="n1", processes=AsyncMock(return_value=[agent]))
    cluster = cast(Cluster, SimpleNamespace(lab=SimpleNamespace(hosts={"n1": host})))
    injection = Injection(
        "crash_loop",
        ("n1",),
        {"process": "postgres", "every_s": 2.0},
        {"pids": {"n1": []}, "agent": agent.name},
    )
    assert await CrashLoop().effective(cluster, injection) == Effect(False, "postgres was not running on n1")
