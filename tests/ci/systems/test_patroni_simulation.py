"""Patroni in virtual time: known outcomes, exact replay, isolation from the process, errors and refusals."""

from __future__ import annotations

import functools
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from pydantic import TypeAdapter

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.config.loader import load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.simulation import SimulationError
from outlast._internal.systems.patroni.features import package_folder
from outlast._internal.systems.patroni.simulation.adapter import sql
from outlast._internal.systems.patroni.simulation.model.postgres import Branch
from outlast._internal.systems.patroni.simulation.simulator import PatroniSimulator

PATRONI = system("patroni")
POWER_OFF = {"at": 2, "fault": "host_power_off", "on": "primary", "heal": 30}
KILL_MANAGER = {
    "at": 2,
    "fault": "process_kill",
    "on": "primary",
    "heal": 34,
    "params": {"process": "manager"},
}
ISOLATE = {"at": 2, "fault": "net_partition", "on": "primary", "heal": 30}
ORPHAN = (
    KILL_MANAGER,
    {"at": 15, "fault": "net_partition", "on": "pg-node-2", "heal": 21, "params": {"kind": "dcs-only"}},
)


@functools.cache
def simulated(*settings: str) -> PatroniSimulator:
    return PatroniSimulator(load_cluster("patroni", ["profile=fast", *settings]))


def drill(*timeline: dict[str, Any], **fields: Any) -> DrillSpec:
    load = {"append": {"clients": {"follow": 2, "pinned": True}, "rate": 2}}
    return TypeAdapter(DrillSpec).validate_python(
        {"workload": load, "timeline": timeline, "duration": 40, **fields}
    )


def test_a_cluster_without_faults_acknowledges_every_write() -> None:
    run = simulated("sync=quorum").run(drill(), 1)
    assert run.acked == 40 * (2 + 1)
    assert (run.acked_lost, run.two_writers_s, run.leader_changes, run.events) == (0, 0, 0, ())
    assert run.outage_s < 0.5


@pytest.mark.parametrize("sync", ["off", "on", "strict", "quorum"])
def test_a_powered_off_primary_is_replaced_after_its_ttl_and_rejoins(sync: str) -> None:
    run = simulated(f"sync={sync}").run(drill(POWER_OFF), 1)
    assert 20 < run.outage_s < 26
    assert (run.acked_lost, run.leader_changes, run.has_primary, run.not_rejoined) == (0, 1, True, ())


@pytest.mark.parametrize(
    ("settings", "loses"),
    [
        (("sync=off",), True),
        (("sync=strict",), False),
        (("sync=strict", "postgresql.parameters.synchronous_commit=local"), True),
    ],
)
def test_an_isolated_primary_loses_writes_unless_commits_wait(settings: tuple[str, ...], loses: bool) -> None:
    run = simulated(*settings).run(drill(ISOLATE), 1)
    assert (run.acked_lost > 0) is loses
    assert "rewound to follow" in " ".join(event.text for event in run.events)


def test_a_standby_cut_off_from_etcd_confirms_an_orphaned_primarys_commits_unless_a_watchdog_fences_it() -> (
    None
):
    unfenced = [simulated("sync=quorum").run(drill(*ORPHAN), seed) for seed in range(6)]
    fenced = [simulated("sync=quorum", "watchdog=on").run(drill(*ORPHAN), seed) for seed in range(6)]
    assert sum(run.acked_lost > 30 and run.two_writers_s > 8 for run in unfenced) >= 3
    assert {(run.acked_lost, run.two_writers_s) for run in fenced} == {(0, 0)}


def test_failsafe_mode_keeps_the_primary_while_etcd_hangs() -> None:
    hang = drill({"at": 2, "fault": "dcs_pause", "on": "dcs-all", "heal": 15})
    assert simulated("sync=off").run(hang, 1).outage_s > 10
    assert simulated("patroni.failsafe_mode=true").run(hang, 1).outage_s < 1


def test_three_etcd_members_outlast_the_loss_of_their_leader_but_not_of_two() -> None:
    one, two = ({"at": 2, "fault": "dcs_kill", "on": on, "heal": 25} for on in ("dcs-leader", "dcs-majority"))
    assert simulated("dcs=3").run(drill(one), 1).outage_s < 1
    assert simulated("dcs=3").run(drill(two), 1).outage_s > 15


def test_a_standby_that_cannot_be_rewound_does_not_rejoin() -> None:
    run = simulated("patroni.postgresql.use_pg_rewind=false").run(drill(ISOLATE, recovery=20), 1)
    assert run.not_rejoined == ("pg-node-1",)


def test_every_fault_that_it_offers_takes_effect_and_is_survived() -> None:
    simulator = simulated("sync=strict", "watchdog=on")
    for entry in simulator.faults:
        kind = {"fault": entry.fault, "heal": 25} if entry.fault else {"action": entry.action}
        run = simulator.run(drill({"at": 2, "on": entry.on, "params": entry.params, **kind}), 1)
        assert (run.ineffective, run.acked_lost, run.has_primary, run.not_rejoined) == ((), 0, True, ()), (
            entry
        )
        assert run.outage_s > 0.3, entry


def test_repeated_steps_aim_at_the_primary_of_their_moment() -> None:
    run = simulated("sync=off").run(drill({"at": 2, "every": 10, "action": "switchover"}), 1)
    assert (run.leader_changes, run.acked_lost, run.ineffective) == (4, 0, ())


def test_a_fault_lasts_until_the_failover_or_for_good() -> None:
    healed = simulated("sync=off").run(drill(POWER_OFF | {"heal": "after_failover"}), 1)
    kept = simulated("sync=off").run(drill(POWER_OFF | {"heal": "never"}), 1)
    at_s = {event.text: event.at_s for event in healed.events}
    assert 0 < at_s["host_power_off healed"] - at_s["promoted to primary on timeline 2"] < 1.5
    assert not any("healed" in event.text for event in kept.events)
    assert (kept.has_primary, kept.not_rejoined) == (True, ())


def test_a_step_without_a_target_is_reported_as_ineffective() -> None:
    run = simulated("sync=off").run(drill(POWER_OFF | {"on": "sync-standby"}), 1)
    assert run.ineffective == (
        "host_power_off on sync-standby at 2 s: no node currently matches the target sync-standby",
    )


@pytest.mark.parametrize("step", [POWER_OFF, KILL_MANAGER, ISOLATE])
def test_skipping_idle_rounds_changes_no_outcome(step: dict[str, Any]) -> None:
    every_round = PatroniSimulator(load_cluster("patroni", ["profile=fast"]), skips_idle_rounds=False)
    full, skipped = (simulator.run(drill(step), 1) for simulator in (every_round, simulated()))
    assert skipped.outage_s == pytest.approx(full.outage_s, abs=2.5)
    assert skipped.two_writers_s == pytest.approx(full.two_writers_s, abs=2.5)
    assert (skipped.acked_lost > 0, skipped.leader_changes) == (full.acked_lost > 0, full.leader_changes)


def test_a_seed_replays_exactly_whatever_ran_before() -> None:
    simulator = simulated("sync=quorum")
    first, other = simulator.run(drill(*ORPHAN), 7, log=True), simulator.run(drill(*ORPHAN), 8, log=True)
    assert simulator.run(drill(*ORPHAN), 7, log=True) == first != other
    assert simulator.run(drill(*ORPHAN), 7).events == first.events
    assert any("promoted self to leader" in line.text for line in first.log)


_IN_ANOTHER_PROCESS = """
import hashlib, logging, random, socket, sys, threading, time
import etcd, urllib3.util.connection
from test_patroni_simulation import POWER_OFF, drill, simulated

def shared():
    return (time.time, time.sleep, threading.Thread, threading.active_count(), socket.socket, logging.getLogger,
            random.getstate(), urllib3.util.connection.create_connection, dict(etcd.EtcdError.error_exceptions))

before = shared()
simulator = simulated("sync=quorum", "dcs=3", "watchdog=on")
faults = drill(POWER_OFF, {"at": 5, "fault": "dcs_kill", "on": "dcs-majority", "heal": 9})
simulator.run(faults, 1)  # imports are done after this
touched = []
sys.addaudithook(lambda event, _: event.startswith(("open", "os.", "socket.", "subprocess.", "_thread.", "time."))
                 and touched.append(event))
runs = [simulator.run(faults, seed, log=True) for seed in range(3)]
assert not touched, touched
assert shared() == before
assert "patroni.ha" not in sys.modules
print(hashlib.sha256(repr(runs).encode()).hexdigest())
"""


def test_it_touches_nothing_real_and_replays_in_a_process_with_another_hash_seed() -> None:
    printed = {
        subprocess.check_output(
            [sys.executable, "-c", _IN_ANOTHER_PROCESS],
            cwd=Path(__file__).parent,
            env={**os.environ, "PYTHONHASHSEED": seed},
            timeout=120,
        )
        for seed in ("1", "2")
    }
    assert len(printed) == 1


def test_an_error_of_the_model_that_patroni_swallows_fails_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    simulator = simulated("sync=off")
    with monkeypatch.context() as patch:
        patch.setattr(Branch, "history", lambda _self: 1 / 0)
        with pytest.raises(SimulationError, match="ZeroDivisionError"):
            simulator.run(drill(POWER_OFF), 1)
    assert simulator.run(drill(POWER_OFF), 1).has_primary


def test_an_unknown_statement_fails_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    simulator, execute = simulated("sync=off"), sql.SqlConnection.execute
    monkeypatch.setattr(sql.SqlConnection, "execute", lambda self, *_statement: execute(self, "VACUUM"))
    with pytest.raises(SimulationError, match="is not simulated: VACUUM"):
        simulator.run(drill(), 1)


@pytest.mark.parametrize(
    ("refused", "reason"),
    [
        (drill(POWER_OFF | {"fault": "disk_full"}), "disk_full is not simulated"),
        (drill({"at": 2, "action": "backup"}), "backup is not simulated"),
        (drill(POWER_OFF | {"on": "client"}), "not simulated on this type of host"),
        (drill(POWER_OFF | {"fault": "dcs_kill"}), "not simulated on this type of host"),
        (drill(POWER_OFF | {"params": {"gap_s": 1}}), "has no parameter gap_s"),
        (drill(KILL_MANAGER | {"params": {"process": "etcd"}}), "no process named etcd"),
        (drill(ISOLATE | {"params": {"kind": "diagonal"}}), "unknown net_partition kind diagonal"),
        (drill({"at": 2, "action": "switchover", "params": {"to": "nobody"}}), "can be promoted"),
        (drill(workload="bank"), "only the append workload"),
        (drill(workload={"append": {"readers": 2}}), "readers is not simulated"),
        (drill(route="haproxy"), "the haproxy route is not simulated"),
        (drill(fast_forward=True), "fast_forward is not simulated"),
        (drill(sequential=True), "sequential is not simulated"),
        (drill(worst_timing=True), "worst_timing is not simulated"),
    ],
)
def test_what_is_not_modelled_is_refused(refused: DrillSpec, reason: str) -> None:
    with pytest.raises(ConfigError, match=reason):
        simulated("sync=off").run(refused, 1)


def test_settings_that_depend_on_what_is_not_modelled_are_named() -> None:
    own = ("patroni.postgresql.pre_promote=/bin/fence", "postgresql.parameters.max_slot_wal_keep_size=1GB")
    named = [warning.partition(":")[0] for warning in simulated(*own).warnings]
    assert named == ["patroni.postgresql.pre_promote", "max_slot_wal_keep_size"]
    assert simulated("sync=off").warnings == ()


def _build(folder: Path, release: str) -> str:
    """Make a build that links to the installed source, except for its version. Return the setting that names it."""
    installed, package, programs = package_folder(None), folder / "patroni", folder / "bin"
    assert installed is not None
    package.mkdir()
    programs.mkdir()
    for entry in installed.iterdir():
        if entry.name not in ("version.py", "__pycache__"):
            (package / entry.name).symlink_to(entry)
    (package / "version.py").write_text(f"__version__ = '{release}'\n")
    for name, printed in (("patroni", f"patroni {release}"), ("python3", package / "__init__.py")):
        (programs / name).write_text(f"#!/bin/sh\necho '{printed}'\n")
        (programs / name).chmod(0o755)
    return f"bin.patroni={folder}"


def test_the_patroni_of_another_build_runs_instead_of_the_installed_one(tmp_path: Path) -> None:
    with PATRONI.simulator(load_cluster("patroni", [_build(tmp_path, "4.1.99")])) as simulator:
        run = simulator.run(drill({"at": 2, "action": "switchover"}), 1, log=True)
    assert simulator.version == "Patroni 4.1.99"
    assert any('"version": "4.1.99"' in line.text for line in run.log)


def test_patroni_3_is_refused(tmp_path: Path) -> None:
    spec = load_cluster("patroni", [_build(tmp_path, "3.3.2")])
    assert (
        PATRONI.simulation_obstacle(spec) == "the simulation requires Patroni 4 or 5, but found Patroni 3.3.2"
    )
    with pytest.raises(UnavailableError, match="requires Patroni 4"), PATRONI.simulator(spec):
        pass
