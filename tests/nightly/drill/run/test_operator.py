"""On real clusters, Outlast's help is reported or withheld, and a fault that is never healed stays for the verdict."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from labs import lab_up
from program import outlast
from skips import needs
from verdicts import assert_sound

from outlast._internal.base.config import load_cluster
from outlast._internal.drill.faults import journal
from outlast._internal.lab.clusters import lookup
from outlast._internal.systems.pgpool.system import TOOLS

pytestmark = pytest.mark.lab

LOAD = "workload: {append: {clients: 2, rate: 20/s}}\n"
STANDBY_DIES = "timeline: [{at: 1s, fault: process_kill, on: pg-node-3, heal: 8s}]\nduration: 11s\n"
STANDBY_DIES += "checks: {rejoin_s: 60}"
PRIMARY_REBOOTS = (
    "timeline: [{at: 1s, fault: host_power_off, on: primary, heal: after_failover}]\nduration: 15s"
)


def drill(folder: Path, text: str, *arguments: str) -> dict[str, Any]:
    file = folder / "drill.yaml"
    file.write_text(LOAD + text)
    done = outlast("drill", str(file), *arguments, "--json")
    run: dict[str, Any] = done.json
    assert "verdict" in run, f"{run}\n{done.err}"
    return run


def actions(run: dict[str, Any]) -> set[tuple[str, str]]:
    return {(action["action"], action["node"]) for action in run["operator"]["actions"]}


def check(run: dict[str, Any], name: str) -> dict[str, Any]:
    return next(check for check in run["checks"] if check["name"] == name)


def test_a_primary_that_never_returns_is_left_dead_and_the_lab_is_usable_afterwards(
    tmp_path: Path, _session_state: Path
) -> None:
    timeline = "timeline: [{at: 1s, fault: process_kill, on: primary, heal: never}]\nduration: 6s"
    with lab_up(_session_state, "never", load_cluster("streaming", ["profile=fast", "sync=on"])) as lab:
        run = drill(tmp_path, timeline, "--lab", lab)
        assert_sound(run["checks"])
        assert (run["acked_lost"], run["faults"][0]["permanent"], run["faults"][0]["healed_s"]) == (
            0,
            True,
            None,
        )
        assert "pg-node-1 could not be compared (heal: never)" in check(run, "replicas_equal")["summary"]
        assert "failover" in {action for action, _ in actions(run)}
        assert "pg-node-1" not in {node for _, node in actions(run)}
        assert journal.entries(lookup.attach(lab).lab) == ()
        nodes = outlast("status", "--lab", lab, "--json").json["nodes"]
        assert next(node for node in nodes if node["name"] == "pg-node-1")["state"] == "streaming"


@pytest.mark.slow
@needs(*TOOLS)
def test_a_standby_is_back_in_pgpool_only_because_outlast_attaches_it(tmp_path: Path) -> None:
    system = ("--system", "pgpool", "--profile", "fast")
    helped = drill(tmp_path, STANDBY_DIES, *system)
    assert {("start", "pg-node-3"), ("attach", "pg-node-3")} <= actions(helped)
    assert "attach on pg-node-3" in check(helped, "rejoin")["summary"]
    alone = drill(tmp_path, f"{STANDBY_DIES}\nrecovery: 3s\noperator: {{attach: off}}", *system)
    assert ("attach", "pg-node-3") not in actions(alone)
    assert "still detached" in check(alone, "rejoin")["evidence"][0]["message"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "system",
    ["streaming", pytest.param("repmgr", marks=needs("repmgr")), pytest.param("pgpool", marks=needs(*TOOLS))],
)
def test_without_a_rejoin_a_former_primary_boots_as_a_second_one(tmp_path: Path, system: str) -> None:
    # Without follow_script, commits may wait for a standby for good, so the host must boot regardless.
    text = f"{PRIMARY_REBOOTS}\nunaided: false\nrecovery: 5s\noperator: {{rejoin: off, follow_script: off}}"
    run = drill(tmp_path, text, "--system", system, "--profile", "fast")
    assert "rejoin" not in {action for action, _ in actions(run)}
    assert run["two_primaries"][0]["nodes"].count("pg-node-1") == 1
    assert "several nodes accept writes" in check(run, "recovery")["summary"]
