"""Suites on real clusters. The release check runs every suite on its default cluster."""

from __future__ import annotations

import asyncio
import shlex
from pathlib import Path
from xml.etree import ElementTree

import pytest
from program import outlast
from skips import needs
from verdicts import assert_sound

from outlast._internal.base.errors import UnavailableError
from outlast._internal.experiments.suites import toolkit
from outlast._internal.experiments.suites.suite import Stage, SuiteCheck, load_suite
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.checkers.base import Finding, Verdict


def check(suite: str, name: str) -> SuiteCheck:
    return next(one for one in load_suite(suite).checks if one.name == name)


def test_the_replication_suite_passes_with_figures_limits_and_junit(_lab: str, tmp_path: Path) -> None:
    file = tmp_path / "replication.xml"
    done = outlast("suite", "replication", "--lab", _lab, "--junit", str(file), "--json")
    members = {one["drill"]: one for one in done.json["drills"]}
    assert_sound([check for one in members.values() for check in one["checks"]])
    assert all(one["checks"] for one in members.values()), "none is skipped"
    figures = {one["name"]: one for one in members["catch-up"]["checks"]}
    assert figures["catch_up_s"]["limit"] == 15
    assert figures["catch_up_s"]["margin"] == pytest.approx(15 - figures["catch_up_s"]["value"])
    suites = ElementTree.parse(file).getroot()
    assert len(suites) == len(members)
    assert not list(suites.iter("failure"))


async def test_a_standby_that_receives_nothing_fails_the_suite_by_name(cluster: Cluster) -> None:
    stage = Stage(cluster, 1, print)
    await toolkit.wait_healthy(stage)
    behind = next(node.name for node in (await cluster.view()).nodes if node.sync == "async")
    async with toolkit.injected(stage, "walreceiver_block", (behind,)):
        found = {one.name: one for one in await check("replication", "same-bytes").run(stage)}
    assert found["sha256"].verdict is Verdict.FAIL
    assert behind in found["sha256"].summary
    assert found["seconds"].verdict is Verdict.FAIL
    assert (found["seconds"].margin or 0) < 0


async def test_what_needs_the_clinics_data_is_skipped_with_the_reason(cluster: Cluster) -> None:
    with pytest.raises(UnavailableError, match="dataset=healthcare"):
        await check("pgaf", "clinic-health").run(Stage(cluster, 1, print))


@pytest.mark.slow
def test_transactions_stay_atomic_through_a_failover(_lab: str, cluster: Cluster) -> None:
    found = asyncio.run(_on_whole(cluster, check("application", "open-transactions")))
    assert {name: one.summary for name, one in found.items() if one.verdict is not Verdict.PASS} == {}
    assert int(str(found["dropped"].value)) > 0


async def _on_whole(cluster: Cluster, one: SuiteCheck) -> dict[str, Finding]:
    stage = Stage(cluster, 1, print)
    await toolkit.wait_healthy(stage)
    return {finding.name: finding for finding in await one.run(stage)}


@pytest.mark.slow
@needs("pg_autoctl")
@pytest.mark.parametrize("name", ["failover", "replication", "integration"])
def test_a_suite_passes_on_pg_auto_failover(name: str) -> None:
    done = outlast(
        "suite", name, "--system", "pg_auto_failover", "--profile", "fast", "--json", timeout_s=900
    )
    assert done.code == 0, done.out or done.err


@pytest.mark.timeout(900)
@needs("haproxy")
def test_the_consensus_suite_tests_the_etcd_members_of_a_patroni_cluster() -> None:
    done = outlast("suite", "consensus", "--system", "patroni-3dcs", "--json", timeout_s=800)
    members = {member["drill"]: member for member in done.json["drills"]}
    assert (done.json["ran"], done.json["skipped"]) == (9, 0)
    assert_sound([check for member in members.values() for check in member["checks"]])
    assert "etcd-node-" in members["re-election"]["checks"][0]["summary"]
    assert members["kv-partition"]["replicas_equal"] is True
    assert members["kv-partition"]["replay"].startswith("outlast suite consensus --only kv-partition")


@pytest.mark.alone
@pytest.mark.timeout(900)
def test_the_command_that_a_slow_failover_prints_passes() -> None:
    """With loop_wait 1 the leader key is always fresh, so this failover cannot take less than 30 s by luck."""
    slow = ("--set", "patroni.ttl=35", "--set", "patroni.loop_wait=1")
    failed = outlast("suite", "failover", "--only", "ten-records", *slow, timeout_s=400)
    assert failed.code == 1
    assert "ttl: 35 cannot meet the limit of 30 s" in failed.out
    (line,) = (line for line in failed.out.splitlines() if "Try it" in line)
    _outlast, *arguments = shlex.split(line.partition("Try it")[2])
    passed = outlast(*arguments, timeout_s=400)
    assert passed.code == 0, passed.out


@pytest.mark.slow
def test_one_check_of_patroni_runs_alone_on_a_cluster_of_its_own() -> None:
    done = outlast("suite", "patroni", "--only", "ignored-slots", "--json")
    assert [(member["drill"], member["verdict"]) for member in done.json["drills"]] == [
        ("ignored-slots", "pass")
    ]
    assert "did you mean" in outlast("suite", "patroni", "--only", "ignored-slot").err
