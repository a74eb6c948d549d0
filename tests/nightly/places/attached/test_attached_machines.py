"""Faults on a Patroni lab that is attached over SSH, from a state folder that knows nothing of it."""

from __future__ import annotations

import asyncio
import json
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import skips
import yaml
from program import command, outlast
from ssh_staging import Staging, staging_lab
from strangers import passed_of_suite, shell, start_sshd, traces
from waiting import for_s, until, until_async

from outlast._internal.base.errors import FaultError, HostError, UnavailableError
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.frontends import api
from outlast._internal.frontends.web import intents
from outlast._internal.frontends.web.lab_watch import LabWatch
from outlast._internal.lab.clusters import lookup
from outlast._internal.places.attached.faults.steps import SteppedFault
from outlast._internal.places.attached.spec import OFFERED_FAULTS
from outlast._internal.systems.patroni.rest import PatroniApi
from outlast._internal.systems.patroni.servers import MEMBER_FILE
from outlast._internal.systems.patroni.settings import REST_USER

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    skips.needs("sshd", "ssh", "nft"),
    skips.unless("sshd needs root" if os.geteuid() else None),
]

UNDONE_S = 60.0
"""The time within which the dead man's switch must undo a fault, on any machine."""


@pytest.fixture(scope="module")
def _staging(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Staging]:
    with staging_lab(tmp_path_factory) as lab:
        yield lab


@pytest.fixture
def staging(_staging: Staging) -> Iterator[Staging]:
    """After every test the hosts must be as before, and the cluster healthy without any help."""
    yield _staging
    _staging.wait_until_as_before()


@pytest.mark.parametrize(
    ("fault", "params"),
    [
        *((fault, {}) for fault in OFFERED_FAULTS if fault != "backend_terminate"),
        ("process_kill", {"process": "manager"}),
        *(("net_partition", {"kind": kind}) for kind in ("one-way-in", "dcs-only", "replication-only")),
    ],
    ids=str,
)
def test_a_fault_takes_effect_and_a_no_op_injection_is_detected(
    staging: Staging, fault: str, params: Any
) -> None:
    async def nothing(*_: object) -> None:
        pass

    with api.attached(staging.file()) as cluster:
        node = staging.spare()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(SteppedFault, "act", nothing)
            patch.setattr("outlast._internal.drill.run.injections.EFFECT_TIMEOUT_S", 0)
            with pytest.raises(FaultError, match="did not take effect"):
                cluster.inject(fault, node, **params).__enter__()
        with cluster.inject(fault, node, **params):
            assert "outlast-undo-" in staging.traces()


def test_only_one_node_is_broken_at_a_time(staging: Staging) -> None:
    with api.attached(staging.file()) as cluster:
        with pytest.raises(UnavailableError, match=r"limits\.nodes is 1"):
            cluster.inject("process_pause", "majority").__enter__()
        with (
            cluster.inject("net_partition", staging.spare()),
            pytest.raises(UnavailableError, match="same time"),
        ):
            cluster.inject("process_kill", "primary").__enter__()


def test_inject_heals_before_it_returns(staging: Staging) -> None:
    staging.attach()
    assert outlast("inject", "net_partition", "--on", staging.spare(), "--for", "1s", "--json").json[
        "effective"
    ]
    assert "table" not in staging.traces()
    assert outlast("heal", "--json").json["healed"] == []


def test_each_obstacle_to_a_fault_is_named(staging: Staging) -> None:
    nodes, options = staging.document["nodes"], staging.document["ssh_options"]
    cases: dict[str, dict[str, Any]] = {
        "--allow faults=net_partition": {"allow": ["load"]},
        "no-python.* not found": {"python": "no-python"},
        "Host key verification failed": {"ssh_options": ["-oHostKeyAlias=unknown", *options]},
        "is not running on the machine": {"nodes": [node | {"via": nodes[0]["via"]} for node in nodes]},
        "no access to the machine": {"nodes": [node | {"via": ""} for node in nodes]},
        "address of etcd": {"dcs": []},
        "check `dcs`": {"dcs": [f"{staging.ours.spec.dcs[0].address}:1"]},
    }
    for words, keys in cases.items():
        with (
            api.attached(staging.file(**keys)) as cluster,
            pytest.raises((UnavailableError, HostError), match=words),
        ):
            cluster.inject("net_partition").__enter__()


def test_a_dry_run_and_doctor_need_no_permission_and_change_nothing(staging: Staging) -> None:
    staging.attach(allow=[])
    primary = asyncio.run(staging.ours.view()).primary
    done = outlast("drill", "primary-power-off", "primary-partition", "--dry-run")
    print(done.out)
    for words in (f"{primary}: SIGKILL to patroni", "to undo: nftables", "--allow faults=net_partition"):
        assert words in done.out, done
    assert done.out.count(f"{primary}: a watchdog may reset this host") == 1
    checked = outlast("doctor", "--lab", "staging", "--json").out
    assert checked.count("can send signals and filter packets") == 3
    assert [
        (one["state"], one["said"]) for one in json.loads(checked)["checks"] if one["check"] == "hosts"
    ] == [("note", f"not checked: the machine does not run systemd ({', '.join(staging.nodes)})")]
    assert asyncio.run(staging.ours.view()).primary == primary


def test_standbys_that_cannot_use_their_watchdog_protect_the_primary(staging: Staging) -> None:
    primary = asyncio.run(staging.ours.view()).primary
    login = (REST_USER, staging.ours.credentials.password(REST_USER))
    standbys = [node for node in staging.document["nodes"] if node["name"] != primary]

    def set_watchdog(mode: str) -> None:
        for node in standbys:
            file = staging.ours.lab.hosts[node["name"]].folder / MEMBER_FILE
            watchdog = {"mode": mode, "device": str(staging.home / "no-watchdog")}
            file.write_text(json.dumps(yaml.safe_load(file.read_text()) | {"watchdog": watchdog}))
            patroni = PatroniApi(node["name"], node["api"], login=login)
            assert asyncio.run(patroni.request("POST", "/reload", timeout_s=10)).status == 202

            def is_applied(patroni: PatroniApi = patroni) -> bool:
                status = asyncio.run(patroni.request("GET", "/patroni", timeout_s=10))
                return bool(status.field("watchdog_failed")) == (mode == "required")

            until(is_applied, "Patroni to reload")

    staging.attach(nodes=[node | {"via": ""} for node in staging.document["nodes"]])
    try:
        set_watchdog("required")
        checked = outlast("doctor", "--lab", "staging", "--json")
        with api.attached(staging.file()) as cluster, pytest.raises(UnavailableError) as refusal:
            cluster.inject("process_kill", "primary").__enter__()
    finally:
        set_watchdog("off")
    assert checked.code == 1
    for node in standbys:
        summary = f"Patroni on {node['name']} reports watchdog_failed"
        assert summary in checked.out and summary in refusal.value.message
    assert asyncio.run(staging.ours.view()).primary == primary


def test_a_test_gets_the_cluster_through_any_command_and_with_its_hooks(
    staging: Staging, tmp_path: Path
) -> None:
    prefix = ["env", f"OUTLAST_STATE={staging.ours.lab.folder.parent.parent}", *command("exec")]
    nodes = [node | {"via": [*prefix, node["name"], "--"]} for node in staging.document["nodes"]]
    flag = str(tmp_path / "{node}.off")
    hook = {"inject": ["touch", flag], "prove": ["test", "-e", flag], "heal": ["rm", "-f", flag]}
    file = staging.file(
        nodes=nodes,
        hooks={"power_loss": hook},
        allow=["load", "faults=power_loss,process_pause,backend_terminate"],
    )
    (tmp_path / "test_it.py").write_text(
        "import glob\n"
        "def test_it(ha_cluster):\n"
        "    with ha_cluster.history(rate='20/s'):\n"
        "        with ha_cluster.inject('power_loss'):\n"
        "            assert glob.glob('*.off') == [ha_cluster.primary + '.off']\n"
        "        with ha_cluster.inject('backend_terminate'), ha_cluster.inject('process_pause', 'one-standby'):\n"
        "            assert glob.glob('*.off') == []\n"
        "    ha_cluster.assert_no_lost_writes()\n"
        "def test_not_allowed(ha_cluster):\n"
        "    ha_cluster.switchover()\n"
    )
    words = [sys.executable, "-m", "pytest", "--tb=short", "-rs", f"--ha-attach={file}"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "1 passed, 1 skipped" in done.stdout, done.stdout + done.stderr


def test_a_matrix_and_the_live_page_accept_an_attached_cluster(staging: Staging) -> None:
    staging.attach(allow=["load", "switchover"])
    done = outlast(
        "matrix",
        "--lab=staging",
        "--drills=switchover,postgres-kill",
        "--set=workload.append.rate=50/s",
        "--json",
        timeout_s=200,
    )
    assert [cell["verdict"] for cell in done.json["cells"]] == ["pass", "skipped"], done

    async def watch() -> None:
        watcher = LabWatch("staging", lambda *_: None)
        task = asyncio.create_task(watcher.run())
        primary = (await staging.ours.view()).primary
        await until_async(lambda: watcher.scene.primary == primary, "the page to show the primary")
        task.cancel()
        assert str(primary) in (await intents.switchover_intent("staging", None)).says[0]
        with pytest.raises(UnavailableError, match="faults=process_kill"):
            await intents.injection_intent("staging", "process_kill", "primary", {})
        with pytest.raises(UnavailableError, match="failover is not available"):
            await intents.failover_intent("staging", None)

    asyncio.run(watch())


@pytest.mark.parametrize(("suite", "ran"), [("failover", 4), ("partition", 2)])
def test_a_suite_passes_over_ssh(staging: Staging, suite: str, ran: int) -> None:
    staging.attach()
    assert passed_of_suite(suite, "staging") == (0, ran)
    assert outlast("detach", "--json").json == {"lab": "staging", "removed": [], "unchecked": []}


def test_a_fault_is_undone_when_outlast_stops_responding(staging: Staging) -> None:
    """To the agent, a stopped Outlast looks like a cut cable or a crashed machine: the connection stays open."""
    staging.attach()
    with staging.drill("host_frozen", staging.spare()) as tool:
        until(lambda: "table" in staging.traces(), "the fault")
        tool.send_signal(signal.SIGSTOP)
        began = time.monotonic()
        until(lambda: not staging.traces(), "the dead man's switch", UNDONE_S)
        print(f"undone after {time.monotonic() - began:.1f} s")
        assert time.monotonic() - began < UNDONE_S


def test_a_node_that_vanishes_during_a_fault_is_reported(
    staging: Staging, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("outlast._internal.lab.hosts.attached.transport.ANSWER_TIMEOUT_S", 3.0)
    monkeypatch.setattr("outlast._internal.places.attached.machines.BOOT_S", 1.0)
    host = staging.ours.lab.hosts[staging.spare()]
    with (
        api.attached(staging.file()) as cluster,
        pytest.raises(FaultError, match="NOT HEALED"),
        cluster.inject("process_pause", host.name),
    ):
        asyncio.run(host.power_off())
    asyncio.run(bring_back(staging.ours, [host.name]))
    asyncio.run(start_sshd(host))


def test_detach_undoes_what_a_killed_agent_left(staging: Staging) -> None:
    staging.attach()
    node = staging.spare()
    with staging.drill("net_partition", node):
        until(lambda: "table" in staging.traces(), "the fault")
        agents = [
            line.split("/")[2] for line in traces(staging.ours.lab, [node]).splitlines() if "cmdline" in line
        ]
        asyncio.run(shell(staging.ours.lab.hosts[node], f"kill -9 {' '.join(reversed(agents))}"))
    assert "table" in staging.traces()
    assert outlast("detach", "--json").json["removed"] == [
        f"a fault on {node}",
        "schema outlast_load",
        "role outlast_load",
    ]


@pytest.mark.parametrize("seed", range(50))
def test_sigkill_at_a_random_moment_leaves_no_fault(staging: Staging, seed: int) -> None:
    rng = random.Random(seed)
    fault = rng.choice([fault for fault in OFFERED_FAULTS if fault != "backend_terminate"])
    staging.attach()
    with staging.drill(fault, staging.spare()):
        until(lambda: any(lookup.lab_folder("staging").glob("injections/*")), "the injection to begin")
        until(for_s(rng.random() ** 3), "the moment")  # mostly early, when the steps are under way
    began = time.monotonic()
    until(lambda: not staging.traces(), "the dead man's switch", UNDONE_S)
    print(f"{fault} undone after {time.monotonic() - began:.1f} s")
    assert time.monotonic() - began < UNDONE_S
