"""The shipped suites: their contents and their helper checks."""

from __future__ import annotations

import contextlib
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.suites import toolkit
from outlast._internal.experiments.suites.suite import _member, load_suite
from outlast._internal.experiments.suites.toolkit import within_limit
from outlast._internal.lab.interfaces.base import HasLeaderRecord
from outlast._internal.postgres.suites import application, healthcare_checks, queries
from outlast._internal.postgres.suites.healthcare_checks import EXPECTED_ERRORS
from outlast._internal.postgres.suites.queries import same_everywhere
from outlast._internal.results.checkers.base import Verdict


@pytest.mark.parametrize(
    ("name", "members"),
    [
        ("failover", {"roles", "lag", "ten-records", "failover-under-load"}),
        ("replication", {"slots", "streaming", "same-bytes", "synchronous-standby", "wal-settings", "catch-up"}),
        ("integration", {"end-to-end", "load-through-failover", "vectors-through-failover", "several-failovers"}),
        ("pgaf", {"clinic-health", "clinic-automatic-failover", "clinic-controlled-failover", "clinic-partition"}),
        ("checklist", {"bootstrap", "monitoring", "failover-and-rejoin"}),
        ("takeover", {"takeover"}),
    ],
)  # fmt: skip
def test_the_documented_suites_contain_their_tests(name: str, members: set[str]) -> None:
    suite = load_suite(name)
    assert members <= {*suite.drills, *(check.name for check in suite.checks)}
    assert suite.title
    assert load_cluster(suite.system or "patroni", ["ports={}", *suite.settings]).nodes


def test_a_figure_beyond_its_limit_fails_and_shows_its_margin() -> None:
    late = within_limit("failover_s", 31.0, 30.0, "too late", unit=" s")
    assert (late.verdict, late.margin) == (Verdict.FAIL, -1.0)
    few = within_limit("rows", 9, 10, "rows", at_least=True)
    assert (few.verdict, few.margin) == (Verdict.FAIL, -1.0)
    assert within_limit("rows", 10, 10, "rows", at_least=True).verdict is Verdict.PASS


def test_a_node_with_a_different_or_missing_result_fails() -> None:
    rows = {"a": (10,), "b": (9,)}
    assert same_everywhere("rows", rows, (10,), 2, "ten rows").verdict is Verdict.FAIL
    assert same_everywhere("rows", {"a": (10,)}, (10,), 2, "ten rows").verdict is Verdict.FAIL
    assert same_everywhere("rows", {"a": (10,), "b": (10,)}, (10,), 2, "ten rows").verdict is Verdict.PASS


def test_only_errors_that_a_failover_explains_are_expected() -> None:
    assert EXPECTED_ERRORS.search('ERROR:  replication slot "pgautofailover_standby_2" does not exist')
    assert not EXPECTED_ERRORS.search("ERROR:  invalid page in block 3 of relation base/5/16384")
    assert not EXPECTED_ERRORS.search(
        'ERROR:  duplicate key value violates unique constraint "patients_pkey"'
    )


def test_the_application_suite_uses_the_haproxy_and_pgbouncer_routes() -> None:
    suite = load_suite("application")
    found = {name: load_drill(name).route for name in suite.drills}
    assert set(found.values()) == {"haproxy", "pgbouncer"}


@pytest.fixture
def stage(monkeypatch):
    """A stage whose cluster fails over from db1 to db2 at once."""
    for module in (toolkit, queries):
        monkeypatch.setattr(module, "primary", AsyncMock(return_value="db1"))
    for module in (application, healthcare_checks):
        monkeypatch.setattr(module, "injected", lambda *_, **__: contextlib.nullcontext())
    monkeypatch.setattr(toolkit, "wait_healthy", AsyncMock(return_value=0.0))
    monkeypatch.setattr(queries, "new_primary", AsyncMock(return_value=("db2", 0.0)))
    monkeypatch.setattr(queries, "replicas_equal", AsyncMock())
    cluster = Mock(HasLeaderRecord, model=SimpleNamespace(outage_s=1.0))
    cluster.spec = load_cluster("streaming")
    return SimpleNamespace(cluster=cluster, say=print)


async def test_a_writable_old_primary_is_a_split_brain_in_an_empty_database(stage, monkeypatch):
    has_table = False

    async def write(_stage, _node, *statements):
        nonlocal has_table
        has_table = has_table or any(text.startswith("CREATE TABLE") for text, _ in statements)
        if not has_table:
            raise ClusterError('relation "outlast_beat" does not exist')

    monkeypatch.setattr(queries, "write", write)
    verdicts = {finding.name: finding.verdict for finding in await healthcare_checks.partition(stage)}
    assert verdicts["no_split_brain"] is Verdict.FAIL


@pytest.mark.usefixtures("virtual_clock")
async def test_a_client_that_never_recovers_exceeds_the_longest_wait(stage, monkeypatch):
    monkeypatch.setattr("psycopg.AsyncConnection.connect", AsyncMock(side_effect=OSError))
    monkeypatch.setattr(queries, "write", AsyncMock())
    monkeypatch.setattr(application, "ask", AsyncMock(return_value=[]))
    monkeypatch.setattr(application, "_dsn", lambda _cluster: "")
    monkeypatch.setattr(application, "FAILOVER_S_MAX", 0.1)
    verdicts = {finding.name: finding.verdict for finding in await application._open_transactions(stage)}
    assert verdicts["longest_wait_s"] is Verdict.FAIL


@pytest.mark.parametrize("name", ["failover", "integration", "node-loss"])
@pytest.mark.parametrize("chosen", [None, "pg_auto_failover"])
def test_a_suite_runs_every_drill_on_patroni_or_on_the_chosen_system(name: str, chosen: str | None) -> None:
    suite = load_suite(name)
    request = RunRequest(seed=1, system=chosen)
    assert {_member(drill, suite, request).spec.system for drill in suite.drills} == {chosen or "patroni"}
