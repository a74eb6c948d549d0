"""``assess --in-place`` refuses what it cannot honour, and aims each failure at the cluster as it is now."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from checkout import CHECKOUT
from program import outlast_in_process
from sound_files import write

from outlast._internal.assess.attached import reading
from outlast._internal.assess.attached.drills import for_attached, harshness, on_lab
from outlast._internal.assess.attached.in_place import InPlace, _is_safe
from outlast._internal.assess.attached.reading import _as_deployed, _digest_of_files
from outlast._internal.base.config import load_cluster
from outlast._internal.lab.interfaces.http import Answer
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.attached.spec import AttachedNode, AttachedSpec
from outlast._internal.systems.patroni.attachment import PatroniManager
from outlast._internal.translate.assessed_cluster import AssessedCluster


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("staging --in-place", "no terminal"),
        ("staging --in-place --yes", "staging is not the name of an attached cluster"),
        ("patroni --in-place --dry-run", "patroni is not the name of an attached cluster"),
        ("staging patroni.yml --in-place --yes", "only the name of one attached cluster"),
        ("staging --yes", "requires --in-place"),
        ("--compose compose.yml --resume", "cannot be combined with --compose"),
        ("staging --allow-network", "requires --compose"),
        ("--compose compose.yml --review-only", "cannot be combined with --review-only"),
        ("staging --in-place --review-only", "cannot be combined with --review-only"),
        *(
            (f"staging --in-place --yes {option}", f"{option.split()[0]}: cannot be combined with --in-place")
            for option in (
                "--jobs 2",
                "--set sync=on",
                "--bin postgres=/usr",
                "--translate",
                "--profile fast",
            )
        ),
    ],
)
def test_a_command_that_cannot_be_honoured_is_refused(arguments, message):
    done = outlast_in_process("assess", *arguments.split())
    assert done.code == 64
    assert message in " ".join(done.err.split())


def failures_of(*settings):
    spec = load_cluster("patroni", settings)
    names = [node.name for node in spec.nodes]
    return names, {failure.drill.name: failure for failure in system("patroni").failures(spec)}


def test_switchovers_start_from_the_primary_of_the_moment_and_return_to_it():
    hosts, failures = failures_of("sync=off")
    drill = on_lab(failures["switchover"].drill, dict(zip(hosts, "abc", strict=True)), "a", "c")
    assert [step.params["to"] for step in drill.timeline] == ["b", "a", "c"]


def test_no_failover_is_forced_on_a_synchronous_cluster():
    _, failures = failures_of("sync=on")
    drill = for_attached(failures["switchover"], {}).drill
    assert [(step.action, step.params) for step in drill.timeline] == [("switchover", {})] * 2
    assert drill.checks["leader_changes"] == 2


def test_the_safe_failures_run_from_the_gentlest_to_the_harshest():
    _, failures = failures_of("sync=off")
    order = [failure.drill.name for failure in sorted(failures.values(), key=harshness) if _is_safe(failure)]
    expected = ["network-blip", "switchover", "primary-power-off", "primary-partition"]
    assert [name for name in order if name in expected] == expected
    assert {"crash-loop", "stale-node-boots-first", "second-failover", "network-flaps"}.isdisjoint(order)


@pytest.mark.parametrize(
    ("path", "text", "differs"),
    [
        ("db1/etc/patroni.yml", f"# new\npassword: pw{'b' * 30}\n", False),
        ("db1/data/postgresql.auto.conf", "primary_conninfo = 'host=db2'\n", False),
        ("db1/data/postgresql.conf", "# It will be overwritten by Patroni!\nrestore_command = 'x'\n", False),
        ("versions.txt", "db2 etcd: 3.4\ndb1 etcd: 3.4\n", False),
        ("versions.txt", "db1 etcd: 3.5\ndb2 etcd: 3.4\n", True),
        ("patroni-live.yml", "ttl: 20\n", True),
        ("db1/etc/systemd/system/pgbouncer.service.d/restart.conf", "[Service]\nRestart=always\n", True),
    ],
)
def test_a_failover_or_a_new_copy_is_not_a_change_of_configuration(path, text, differs, tmp_path: Path):
    files = {
        "db1/etc/patroni.yml": f"password: pw{'a' * 30}\n",
        "versions.txt": "db1 etcd: 3.4\ndb2 etcd: 3.4\n",
        "patroni-live.yml": "ttl: 30\n",
    }
    write(tmp_path, files)
    before = _digest_of_files(tmp_path)
    write(tmp_path, {path: text})
    assert (_digest_of_files(tmp_path) != before) is differs


@pytest.mark.parametrize(("version", "by_comment"), [("3.0.2", False), ("3.0.2", True), ("3.0.3", False)])
def test_ignoring_the_leader_key_rule_does_not_allow_rebuilds(tmp_path, version, by_comment):
    rule = "patroni-overwrites-leader-key"
    hosts = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "hosts")
    write(hosts, {"versions.txt": "".join(f"db{number} patroni: patroni {version}\n" for number in "123")})
    if by_comment:
        for file in hosts.glob("*/etc/patroni/patroni.yml"):
            file.write_text(f"{file.read_text()}# outlast: ignore-file {rule}\n")
    request = SimpleNamespace(ignore=[] if by_comment else [rule])
    spec = _as_deployed(hosts, SimpleNamespace(name="staging", clients=""), request)
    deployment = SimpleNamespace(subject=SimpleNamespace(spec=spec), names={})
    place = InPlace("staging", deployment, request, {}, ("", ()))
    assert place._overwrites_leader_key is (version == "3.0.2")


@pytest.mark.parametrize(("version", "is_guarded"), [("3.0.2", True), (None, True), ("3.0.3", False)])
async def test_without_the_hosts_files_each_patroni_must_report_a_safe_version(
    monkeypatch, version, is_guarded
):
    async def ask(manager, _path):
        reported = "4.0.1" if "a" in manager._urls else version
        if reported is None:
            raise ConnectionError
        return Answer(200, {"patroni": {"version": reported}})

    subject = AssessedCluster(load_cluster("patroni", ()), (), (), None)
    monkeypatch.setattr(PatroniManager, "ask", ask)
    monkeypatch.setattr(reading, "read_subject", AsyncMock(return_value=subject))
    nodes = tuple(
        AttachedNode(name=name, host="127.0.0.1", port=port, api=f"http://127.0.0.1:{port}")
        for port, name in enumerate("ab", 1)
    )
    deployment = await reading.read_deployment(
        AttachedSpec(name="staging", manager="patroni", nodes=nodes), None
    )
    place = InPlace("staging", deployment, None, {}, ("", ()))
    _, failures = failures_of()
    assert place._may_strand_standbys(failures["primary-partition"]) is is_guarded


@pytest.mark.parametrize(
    ("host", "warns"), [("192.0.2.99", True), ("192.0.2.100", False), ("192.0.2.12", False)]
)
def test_a_client_address_that_no_host_has_gets_a_warning(host, warns):
    hosts = CHECKOUT / "examples/patroni-keepalived"
    attached = SimpleNamespace(name="staging", clients=f"host={host} port=5000")
    spec = _as_deployed(hosts, attached, SimpleNamespace(ignore=[]))
    assert bool(reading._entry_warnings(attached, spec)) is warns
