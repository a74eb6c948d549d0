"""The core drives a workload through its interface, also one that was written for release 0.3."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import numpy as np
import pytest

from outlast._internal.base.config import DrillSpec, load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.run.final_read import final_reader
from outlast._internal.drill.run.prepare import check_workloads, plan_drill
from outlast._internal.drill.workloads import WORKLOADS, Workload
from outlast._internal.drill.workloads.base import FinishedLoad, numbered_invocations
from outlast._internal.drill.workloads.protocol_registry import spoken
from outlast._internal.drill.workloads.routed import RoutedWorkload
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.program import ProgramWorkload
from outlast._internal.results.history.history import FinalRead, NodeContent


@dataclass(frozen=True, slots=True)
class Old:
    name = "old"
    tables = ("old",)
    setup = ("CREATE TABLE old (id bigint)",)
    statement = "INSERT INTO old VALUES ($1::bigint)"
    values_sql = "SELECT id FROM old ORDER BY id"
    params = {"length": 5000}  # noqa: RUF012
    checkers = ("lost_writes", "outage", "split_brain")

    def generator(self, process: int, rng: object, options: object) -> object:
        return numbered_invocations(process)


class OldSubclass(Workload, Old):
    params = Old.params
    generator = cast(Any, Old.generator)


class OldProgram(Old):
    restarts = False

    def argv(self, given: object, clients: int) -> tuple[str, ...]:
        return ("true",)

    def heard(self, line: str) -> None:
        return None


class OldRouted(Old):
    route = "log-primary"


def drill_of(**workloads: object) -> DrillSpec:
    return DrillSpec(workload=cast(Any, workloads))


@pytest.mark.parametrize(
    ("old", "base"),
    [
        (Old, SqlWorkload),
        (OldSubclass, SqlWorkload),
        (OldProgram, ProgramWorkload),
        (OldRouted, RoutedWorkload),
    ],
)
def test_an_old_workload_gets_the_base_class_that_suits_it(
    monkeypatch: pytest.MonkeyPatch, old: type, base: type[Workload]
) -> None:
    monkeypatch.setitem(WORKLOADS, "old", old())
    workload = WORKLOADS["old"]
    assert type(workload) is base
    assert workload.read_back is base.read_back
    assert (workload.name, workload.params, workload.checkers) == (Old.name, Old.params, Old.checkers)


def test_an_old_workload_is_planned_and_refused_like_any_other(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(WORKLOADS, "old", cast(Any, Old()))
    plan_drill(drill_of(old={"length": 7}), None)
    assert WORKLOADS["old"].resolve({}) == {"length": 5000}
    with pytest.raises(ConfigError, match="must be an integer from 0 to 1000, got 1001"):
        plan_drill(drill_of(old={"length": 1001}), None)
    with pytest.raises(UnavailableError, match="the workload old requires PostgreSQL"):
        check_workloads(drill_of(old={}), load_cluster("etcd"))


async def test_workloads_that_read_back_in_different_ways_are_all_read(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def kind(table: str, nodes: str, missing: str) -> type[Workload]:
        async def read_back(load: FinishedLoad) -> FinalRead:
            values = {workload.name: np.array([len(load.workloads)]) for workload in load.workloads}
            contents = tuple(NodeContent(node, 1, {table: node}, {table: 1}) for node in nodes)
            return FinalRead("a", 1, 1, 0, values, contents, tuple(missing), strays={"b": values})

        return type(table, (Workload,), {"read_back": staticmethod(read_back)})

    first, second = kind("t", "abc", ""), kind("u", "ab", "c")
    for name, base in {"one": first, "two": second, "three": first}.items():
        monkeypatch.setitem(WORKLOADS, name, type(name, (base,), {"name": name})())
    drill = drill_of(one={}, two={}, three={})
    final = await final_reader(cast(Any, SimpleNamespace()), drill, (), tmp_path, recovered=True).read()
    assert {name: values.tolist() for name, values in final.values.items()} == {
        "one": [2],
        "two": [1],
        "three": [2],
    }
    assert [content.table_hashes for content in final.contents] == [
        {"t": "a", "u": "a"},
        {"t": "b", "u": "b"},
    ]
    assert final.missing == ("c",)
    assert set(final.strays["b"]) == {"one", "two", "three"}


def test_clients_are_listed_by_workload_with_the_default_protocol_first() -> None:
    built_in = ["log/kafka", "log/etcd", "log-group/kafka", "log-transactions/kafka", "log-churn/kafka"]
    built_in += ["kv/etcd", "kv/raftlog"]
    assert [name for name in map("/".join, spoken()) if name in built_in] == built_in


@pytest.mark.parametrize(
    ("workload", "transport", "unused"),
    [("append", "libpq", "outlast._internal.systems.kafka.client"), ("log", "kafka", "psycopg")],
)
def test_a_worker_imports_only_what_its_workload_needs(
    tmp_path: Path, workload: str, transport: str, unused: str
) -> None:
    dsn = "host=127.0.0.1" if transport == "libpq" else "127.0.0.1:1"
    source = (
        "import sys; from outlast._internal.drill.workloads.worker import WorkerConfig, make_worker\n"
        f"make_worker(WorkerConfig('w', {str(tmp_path)!r}, {dsn!r}, 1, {workload!r}, transport={transport!r}))\n"
        "print(*sys.modules)"
    )
    argv = [sys.executable, "-c", source]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=scaled(60), check=True)
    assert not {
        unused,
        "pydantic",
        "outlast._internal.lab.hosts.base",
        "outlast._internal.base.config.cluster",
    } & set(done.stdout.split())
