"""Suites as they are found, and as a CI server sees them."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock, patch
from xml.etree import ElementTree

import pytest
from program import outlast_in_process
from waiting import forever

import outlast._internal.experiments.suites.suite as suite_module
from outlast._internal.base.config import drill_suites, load_drill
from outlast._internal.base.errors import ClusterError, ConfigError, HistoryError, HostError, UnavailableError
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.suites.labs import SuiteLabs
from outlast._internal.experiments.suites.suite import (
    Stage,
    Suite,
    SuiteCheck,
    expect,
    load_suite,
    run_suite,
    suite_names,
)
from outlast._internal.lab.interfaces.safety import Reservable
from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.suite_report import SkippedReport


def test_every_folder_of_drills_is_a_suite_whose_drills_load() -> None:
    assert set(drill_suites()) <= set(suite_names())
    for name in suite_names():
        suite = load_suite(name)
        assert suite.drills or suite.checks, name
        assert suite.title, f"{name} has no title"
        assert all(load_drill(drill).name == drill for drill in suite.drills)
        assert len({*suite.drills, *(check.name for check in suite.checks)}) == len(suite.drills) + len(
            suite.checks
        )


def test_an_unknown_suite_is_rejected_with_the_list_of_suites() -> None:
    with pytest.raises(ConfigError) as caught:
        load_suite("zzz")
    assert "failover" in (caught.value.hint or "")


async def test_an_interrupted_suite_reports_its_partial_results(tmp_path: Path) -> None:
    """No lab is needed. The suite is interrupted in its second check, so the later ones never run."""
    shown: list[Any] = []

    async def passes(_stage: Stage) -> list[Finding]:
        return [expect("holds", True, "it does")]

    async def hangs(_stage: Stage) -> list[Finding]:
        running.cancel()
        await forever()
        raise AssertionError("never reached")

    checks = tuple(SuiteCheck(name, name, act) for name, act in (("a", passes), ("b", hangs), ("c", passes)))
    request = RunRequest(seed=1, replay="outlast suite x", new_folder=lambda _name: tmp_path)
    with (
        patch.object(SuiteLabs, "cluster", AsyncMock(return_value=Mock(spec=["spec", "lab"]))),
        patch.object(suite_module, "wait_until_ready", AsyncMock()),
    ):
        running = asyncio.create_task(run_suite(Suite("x", "X", None, (), checks), request, shown.append))
        report = await running
    assert [member.to_document()["verdict"] for member in shown] == ["pass", "unknown", "skipped"]
    assert report.verdict == "unknown"
    assert report.ended == "ended early: interrupted during b"
    assert (report.ran, report.skipped) == (2, 1)
    assert "interrupted before it finished" in junit(shown)


@pytest.mark.parametrize(
    ("name", "system", "reason"),
    [
        (
            "consensus",
            "streaming",
            "requires a key-value store such as etcd, which streaming does not support",
        ),
        ("consensus", "patroni", "at least 3 etcd members (dcs=3), and this one has 1"),
        ("failover", "raftlog", "requires PostgreSQL servers, which raftlog does not support"),
    ],
)
def test_a_suite_with_nothing_to_run_is_refused_before_a_lab_starts(name, system, reason):
    with patch.object(SuiteLabs, "cluster", AsyncMock()) as start:
        done = outlast_in_process("suite", name, "--system", system)
    assert (done.code, done.out, start.call_count) == (64, "", 0)
    assert f"the suite {name} has no test that can run on {system}" in done.err
    assert reason in done.err


def test_a_test_whose_settings_the_named_system_refuses_is_named() -> None:
    done = outlast_in_process("suite", "patroni", "--system", "repmgr")
    assert done.code == 64
    assert "but repmgr does not use a DCS" in done.err
    assert "--set" not in done.err


async def test_a_skipped_test_starts_no_lab() -> None:
    async def passes(_stage: Stage) -> list[Finding]:
        return [expect("holds", True, "it does")]

    checks = (SuiteCheck("skipped", "", passes, needs=("has-keys",)), SuiteCheck("runs", "", passes))
    shown: list[Any] = []
    with (
        patch.object(SuiteLabs, "cluster", AsyncMock(return_value=Mock(spec=["spec", "lab"]))) as start,
        patch.object(suite_module, "wait_until_ready", AsyncMock()),
    ):
        await run_suite(Suite("x", "X", None, (), checks), RunRequest(seed=1), shown.append)
    assert [member.to_document()["verdict"] for member in shown] == ["skipped", "pass"]
    assert start.call_count == 1


async def test_a_suite_names_the_systems_that_its_members_ran_on() -> None:
    suite = Suite("x", "X", None, ("kv-leader-kill", "monitor-kill"), ())
    with patch.object(SuiteLabs, "cluster", AsyncMock(side_effect=HostError("no lab"))):
        report = await run_suite(suite, RunRequest(seed=1), lambda _member: None)
    assert report.system == f"{load_drill('kv-leader-kill').cluster.preset}, pg_auto_failover"


async def test_a_suite_is_invalid_when_a_machine_of_an_attached_cluster_cannot_be_entered() -> None:
    cluster = Mock(Reservable, unreachable_machines=lambda: ["db1: Permission denied (publickey)"])
    with (
        patch.object(RunRequest, "cluster", Mock(return_value=nullcontext(cluster))),
        patch.object(SuiteLabs, "up", None),
    ):
        suite = Suite("x", "X", None, ("primary-power-off",), ())
        report = await run_suite(suite, RunRequest(seed=1), lambda _member: None)
    assert (report.verdict, report.skipped) == ("invalid", 0)
    assert "publickey" in junit(report.members)


async def test_a_test_that_raises_does_not_stop_the_suite_and_its_result_is_stored(tmp_path: Path) -> None:
    """However a test of a suite raises an error, the error is reported and the failed run is stored."""
    folders = (tmp_path / str(number) for number in range(9))
    errors = (
        ClusterError("nobody leads"),
        HistoryError("no header"),
        HostError("gone"),
        KeyError("pg-node-9"),
    )

    def raising(error: Exception) -> SuiteCheck:
        async def run(_stage: Stage) -> list[Finding]:
            raise error

        return SuiteCheck(type(error).__name__, "", run)

    async def passes(_stage: Stage) -> list[Finding]:
        return [expect("holds", True, "it does")]

    checks = (*map(raising, errors), SuiteCheck("last", "", passes))
    request = RunRequest(seed=1, replay="outlast suite x", new_folder=lambda _name: next(folders))
    with (
        patch.object(SuiteLabs, "cluster", AsyncMock(return_value=Mock(spec=["spec", "lab"]))),
        patch.object(suite_module, "wait_until_ready", AsyncMock()),
    ):
        report = await run_suite(Suite("x", "X", None, (), checks), request)
    documents = [member.to_document() for member in report.members]
    assert [one["verdict"] for one in documents] == ["fail", "invalid", "invalid", "invalid", "pass"]
    assert report.verdict == "fail"
    for error, one in zip(errors, documents, strict=False):
        history, stored = load_run(Path(str(one["store"])))
        assert stored.verdict == one["verdict"]
        assert str(error) in str(stored.findings[0]["summary"])
        assert len(history.ops) == 0
    assert documents[-1]["store"] is None


async def test_a_failed_lab_removal_is_recorded_instead_of_raised(tmp_path: Path) -> None:
    labs = SuiteLabs("x", RunRequest(seed=1))
    stack = AsyncExitStack()
    stack.push_async_callback(AsyncMock(side_effect=HostError("its init will not end")))
    labs._held = ("", Mock(), stack)
    await labs.drop()
    assert labs.up is None
    assert labs.trouble == ["its init will not end"]


def test_a_skipped_member_is_skipped_in_junit_too() -> None:
    text = junit([SkippedReport("d", "", "it needs root")])
    (case,) = ElementTree.fromstring(text).iter("testcase")
    skipped = case.find("skipped")
    assert skipped is not None
    assert skipped.get("message") == "it needs root"


async def test_overrides_are_validated_against_the_drills_system() -> None:
    asked = RunRequest(seed=1, overrides=("shards=6",))
    with patch.object(SuiteLabs, "cluster", AsyncMock(side_effect=UnavailableError("no lab"))):
        report = await run_suite(load_suite("raft-recovery"), asked, lambda _member: None)
    assert report.system == "raftlog"


async def test_a_drill_of_the_track_record_keeps_its_own_preset_of_the_system() -> None:
    asked = AsyncMock(side_effect=UnavailableError("it would run"))
    suite = load_suite("track-record").only(["witness-sees-primary"])
    with patch.object(SuiteLabs, "cluster", asked):
        await run_suite(suite, RunRequest(seed=1, system="repmgr"))
    assert [service.kind for service in asked.call_args.args[0].services] == ["witness"]
