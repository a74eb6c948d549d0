"""The diff and the steps that ``assess`` prints for each Patroni remedy, applied to a running cluster under load."""

from __future__ import annotations

import ast
import asyncio
import inspect
import re
import shlex
import subprocess
import time
import traceback
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
import yaml
from plain_patroni import NODES, SCOPE, PlainPatroni
from waiting import for_s, until

from outlast._internal.assess.report.changes import steps_of
from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.assessment import ObservedSymptom, Remedy
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres import remedies as shared_remedies
from outlast._internal.results.history.assessment import ConfigChange
from outlast._internal.results.history.assessment import FindingKind as Kind
from outlast._internal.systems.patroni import remedies as patroni_remedies


@dataclass(frozen=True)
class Case:
    """A finding. Its first remedy that has the setting is applied."""

    setting: str
    kind: Kind
    cause: str = ""
    failure: str = "primary-power-off"
    rto_s: float | None = None


REWIND = {"postgresql": {"use_pg_rewind": True}}
SYNC = {**REWIND, "synchronous_mode": True}
WATCHDOG = Case("watchdog", Kind.TWO_WRITERS, failure="manager-kill")
# Each cluster's bootstrap.dcs, its nodes' own settings, and the remedies that it takes one after another.
CLUSTERS: dict[str, tuple[dict[str, Any], dict[str, Any], list[Case]]] = {
    "watchdog": (SYNC, {}, [WATCHDOG]),
    "timing": (
        {**REWIND, "loop_wait": 2, "maximum_lag_on_failover": 500_000},
        {"watchdog": "automatic"},
        [
            Case("loop_wait", Kind.SLOW_RECOVERY, failure="postgres-kill", rto_s=10),
            WATCHDOG,
            Case("ttl", Kind.SLOW_RECOVERY, rto_s=25),
            Case("retry_timeout", Kind.NEEDLESS_FAILOVER, failure="dcs-down"),
            Case("failsafe_mode", Kind.NEEDLESS_FAILOVER, failure="dcs-down"),
            Case("maximum_lag_on_failover", Kind.NO_FAILOVER, "lag-limit"),
        ],
    ),
    "durability": (
        {"postgresql": {"use_pg_rewind": True, "parameters": {"fsync": "off"}}},
        {"parameters": {"synchronous_commit": "local"}},
        [
            Case("fsync", Kind.LOST_WRITES, "fsync-off"),
            Case("wal_sender_timeout", Kind.SLOW_RECOVERY, failure="standby-power-off", rto_s=20),
            Case("sync", Kind.LOST_WRITES),
            Case("sync_standbys", Kind.LOST_WRITES),
        ],
    ),
    "rejoin": (
        {
            "synchronous_mode": True,
            "member_slots_ttl": 0,
            "postgresql": {
                "use_slots": False,
                "parameters": {"wal_log_hints": "off", "max_slot_wal_keep_size": "1GB"},
            },
        },
        {},
        [
            Case("wal_log_hints", Kind.NO_REJOIN),
            Case("use_slots", Kind.NO_REJOIN, "wal-removed"),
            Case("member_slots_ttl", Kind.NO_REJOIN, "member-slot-dropped"),
            Case("max_slot_wal_keep_size", Kind.NO_REJOIN, "slot-invalidated"),
            Case("wal_keep_size", Kind.NO_REJOIN, "rewind-failed"),
            Case("remove_data_directory_on_rewind_failure", Kind.NO_REJOIN, "rewind-failed"),
        ],
    ),
    "quorum": (
        {**REWIND, "synchronous_mode": "quorum"},
        {},
        [Case("sync_strict", Kind.LOST_WRITES), Case("sync", Kind.LOST_WRITES)],
    ),
    "failover": (
        REWIND,
        {},
        [
            Case("primary_start_timeout", Kind.NO_FAILOVER, "restarted-in-place"),
            Case("max_standby_streaming_delay", Kind.NO_FAILOVER, "replay-blocked"),
            Case("check_timeline", Kind.NO_REJOIN, failure="stale-node-boots-first"),
            Case("wal_retrieve_retry_interval", Kind.NO_REJOIN, "old-timeline-from-archive"),
        ],
    ),
}
NOT_APPLIED = {"for_lost_writes", "faster_standby_loss", "sync_on", "faster_route"}
"""Shared methods. Patroni replaces the first three, and the steps for the proxies are marked as untested."""
CLUSTER_FILE_KEYS = ("patroni.postgresql.parameters.{name}",)
"""Spellings that an import of patroni.yml does not use. The cluster durability takes the same steps."""


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def advised(cluster: PlainPatroni, case: Case) -> tuple[Remedy, tuple[ConfigChange, ...]]:
    settings = ["watchdog=off"] if case is WATCHDOG else []  # the mode automatic, without a device
    subject = asyncio.run(read_subject(cluster.files, settings=[*settings, "checksums=off"]))
    drills = {one.drill.name: one.drill for one in system("patroni").failures(subject.spec)}
    symptom = ObservedSymptom(
        kind=case.kind, drill=drills[case.failure], causes=(case.cause,), rto_s=case.rto_s
    )
    offered = system("patroni").remedies(subject.spec, symptom)
    fitting = [one for one in offered if any(key.endswith(case.setting) for key in one.settings)]
    assert fitting, (case, offered)
    return fitting[0], subject.changes(fitting[0].settings)


def patch(changes: tuple[ConfigChange, ...]) -> None:
    diff = "".join(one.diff for one in changes)
    subprocess.run(["git", "apply", "--unidiff-zero"], input=diff, text=True, check=True)


def take_step(cluster: PlainPatroni, remedy: Remedy, text: str, command: str, primary: str) -> None:
    """Do what a step says. A step that is not understood fails the test."""
    if text.startswith("(untested) On every node, provide a watchdog device"):
        for node in NODES:
            cluster.device(node).touch()
    elif not command:
        assert text.startswith(
            (
                "Make this change",
                "Writes pause",
                "When you assess",
                "The diff omits",
                "Give patronictl",
                "UNIT is",
            )
        ), text
    elif text.startswith("Wait until every member shows a pending restart"):
        until(lambda: all(one.get("pending_restart") for one in cluster.members()), text, poll_s=0.3)
    if "every node" in text:
        nodes = list(NODES)
    elif text.startswith("On each standby"):
        nodes = [node for node in NODES if node != primary]
    else:
        nodes = re.findall(r"db\d", text) or [primary]
    for node in nodes if command else ():
        run_command(cluster, remedy, command, node)
        cluster.healthy()


def run_command(cluster: PlainPatroni, remedy: Remedy, command: str, node: str) -> None:
    standby = (cluster.members("sync_standby") or cluster.members("replica", "quorum_standby"))[0]["name"]
    names = {"CLUSTER": SCOPE, "MEMBER": node, "STANDBY": standby}
    match [names.get(word, word) for word in shlex.split(command)]:
        case ["systemctl", verb, "UNIT"]:
            cluster.systemctl(verb, node)
        case ["patronictl", "list"]:
            assert cluster.patronictl("list").count("streaming") == 2
        case ["patronictl", *arguments]:
            output = cluster.patronictl(*arguments, "--force")  # which answers its prompts
            assert re.search("Success|Configuration changed", output), output
        case ["SHOW", *_]:
            values = {k.split(".")[-1]: "on" if v is True else v for k, v in remedy.settings.items()}
            for name in re.findall(r"SHOW (\w+);", command):
                until(lambda name=name: cluster.sql(f"SHOW {name}", node) == [values[name]], name, poll_s=0.2)
        case ["runuser", "-u", "postgres", "--", "test", "-w", "/dev/watchdog", *_]:
            assert cluster.device(node).exists()
        case ["sync"]:
            subprocess.run(["sync"], check=True, timeout=scaled(120))
        case _:
            pytest.fail(f"cannot run {command}")


def apply_under_load(cluster: PlainPatroni, remedy: Remedy, changes: tuple[ConfigChange, ...]) -> None:
    primary, began, steps = cluster.healthy(), time.monotonic(), steps_of(changes)
    announced = []
    with cluster.load() as errors:
        patch(changes)
        for text, command in steps:
            start = time.monotonic()
            take_step(cluster, remedy, text, command, primary)
            cluster.await_write()
            if "Writes pause" in text:  # without a command, it warns of the steps that follow
                announced.append((start, time.monotonic() if command else float("inf"), text))
        until(for_s(4), "two of Patroni's cycles")
    gaps = list(pairwise(at for at in cluster.committed.values() if at > began))
    print(dict(remedy.settings), f"{len(gaps)} writes, longest pause {max(b - a for a, b in gaps):.1f} s")
    for last, first in gaps:
        is_announced = any(start <= first <= end for start, end, _ in announced)
        assert first - last < scaled(20 if is_announced else 2), steps
    for at in errors:
        assert any(start <= at <= end and "sessions are closed" in text for start, end, text in announced), (
            steps
        )
    assert (cluster.healthy() != primary) == any("switchover" in command for _, command in steps)


@pytest.mark.lab
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[] if name == "watchdog" else [pytest.mark.slow]) for name in CLUSTERS]
)
def test_the_printed_steps_do_no_harm(name: str, tmp_path: Path) -> None:
    dcs, own, cases = CLUSTERS[name]
    cluster = PlainPatroni(tmp_path, dcs, own)
    with cluster.running():
        for case in cases:
            apply_under_load(cluster, *advised(cluster, case))
            # patronictl reads on as a boolean.
            live = yaml.safe_dump(cluster.request("db1-api", "/config"))
            stated = yaml.safe_dump(yaml.safe_load(Path("db1.yml").read_text())["bootstrap"]["dcs"])
            assert live == re.sub("'(on|true)'", "true", stated)

            old, new = cluster.healthy(), cluster.fail_over()
            with cluster.load():
                assert new != old
            assert not cluster.missing(new)
            if case is WATCHDOG:
                assert all(cluster.device(node).read_text().endswith("1") for node in (old, new))


def remedy_lines() -> Iterator[tuple[str, int]]:
    """Yield each line of the two catalogs that creates a remedy."""
    for module in (patroni_remedies, shared_remedies):
        for function in ast.walk(ast.parse(inspect.getsource(module))):
            if not isinstance(function, ast.FunctionDef) or (
                module is shared_remedies and function.name in NOT_APPLIED
            ):
                continue
            for call in ast.walk(function):
                if isinstance(call, ast.Call) and any(key in ast.unparse(call) for key in CLUSTER_FILE_KEYS):
                    continue
                if isinstance(call, ast.Call) and ast.unparse(call.func) in (
                    "Remedy",
                    "self.parameter",
                    "self._timing",
                ):
                    yield inspect.getfile(module), call.lineno


def test_every_remedy_has_a_case(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    created, uncovered = [], set(remedy_lines())

    def recorded(settings: dict[str, object], cost: str) -> Remedy:
        stack = traceback.walk_stack(inspect.currentframe())
        created.append((settings, {(frame.f_code.co_filename, line) for frame, line in stack}))
        return Remedy(settings, cost)

    for module in (patroni_remedies, shared_remedies):
        monkeypatch.setattr(module, "Remedy", recorded)
    assert uncovered
    for dcs, own, cases in CLUSTERS.values():
        cluster = PlainPatroni(tmp_path, dcs, own)
        for case in cases:
            created.clear()
            remedy, changes = advised(cluster, case)
            patch(changes)
            for settings, lines in created:
                if settings.items() <= remedy.settings.items():
                    uncovered -= lines
    assert not uncovered
