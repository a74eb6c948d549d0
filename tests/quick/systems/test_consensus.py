"""raftlog and etcd as systems: their configuration, predicted outage, leader and health."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.base import extras
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.interfaces.members import MemberLook, _missing, newest_leader
from outlast._internal.systems.etcd import cluster as etcd
from outlast._internal.systems.etcd.member import etcd_program
from outlast._internal.systems.raftlog import settings, system


def look(
    leader: str, term: int = 1, committed: int = 10, position: int = 10, trouble: str = ""
) -> MemberLook:
    return MemberLook(leader, term, committed, position, "", trouble)


@pytest.mark.parametrize("nodes", [1, 3, 5])
@pytest.mark.parametrize("profile", ["default", "fast"])
def test_raftlog_loads_the_generated_config(nodes: int, profile: str, tmp_path: Path) -> None:
    from raftlog import config

    spec = load_cluster("raftlog", [f"nodes={nodes}", f"profile={profile}"])
    for number, node in enumerate(spec.nodes, start=1):
        file = tmp_path / f"{node.name}.toml"
        published = {one.name: 40000 + place for place, one in enumerate(spec.nodes)}
        file.write_text(settings.config(spec, node, published))
        read = config.load(file)
        assert [peer.published for peer in read.peers] == [f"127.0.0.1:{port}" for port in published.values()]
        assert read.kafka.published_listen == f"{node.address}:9093"
        assert (read.node_id, len(read.peers), read.own.kafka) == (number, nodes, f"{node.address}:9092")
        assert read.profile == {"default": "default", "fast": "tuned"}[profile]


def test_missing_raftlog_packages_are_reported_with_the_install_command(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setitem(extras.EXTRAS, "raftlog", ("kio_that_nobody_has",))
    reason = system.RaftlogSystem().unavailable_reason(load_cluster("raftlog"))
    assert reason is not None
    assert "kio_that_nobody_has" in reason
    assert extras.install_command("raftlog") in reason


def test_tls_is_refused_for_raftlog() -> None:
    assert system.RaftlogSystem().unavailable_reason(load_cluster("raftlog", ["tls=on"])) == (
        "this version of Outlast does not support TLS for raftlog; set tls=off"
    )


def test_a_missing_system_etcd_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("shutil.which", lambda _name, path: None)
    with pytest.raises(UnavailableError):
        etcd_program("machine")


def test_the_script_that_the_wheel_puts_beside_python_is_not_the_machines_etcd(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    scripts, machine = tmp_path / "venv", tmp_path / "usr"
    for folder in (scripts, machine):
        folder.mkdir()
        (folder / "etcd").touch(mode=0o755)
    monkeypatch.setattr("sysconfig.get_path", lambda _name: str(scripts))
    monkeypatch.setenv("PATH", f"{scripts}:{machine}")
    assert etcd_program("machine") == str(machine / "etcd")
    monkeypatch.setenv("PATH", str(scripts))
    with pytest.raises(UnavailableError):
        etcd_program("machine")


def test_the_fast_profile_predicts_a_shorter_outage() -> None:
    for preset, model in (("raftlog", settings.outage_model), ("etcd", etcd.outage_model)):
        slow, fast = model(load_cluster(preset)), model(load_cluster(preset, ["profile=fast"]))
        assert fast.outage_s < slow.outage_s


def test_the_leader_with_the_newer_term_wins() -> None:
    assert newest_leader({"a": look("a", 3), "b": look("b", 4), "c": None}) == "b"
    assert newest_leader({"a": look("b", 3), "b": None}) is None


def test_the_reason_that_a_group_is_unhealthy_is_reported() -> None:
    whole = {"a": look("a"), "b": look("a"), "c": look("a")}
    assert _missing(whole, "a") == ""
    assert _missing({"a": look(""), "b": None}, None) == "the cluster has no leader"
    assert "is not responding" in _missing({**whole, "c": None}, "a")
    assert "follows b" in _missing({**whole, "c": look("b")}, "a")
    assert "in term 2" in _missing({**whole, "c": look("a", 2)}, "a")
    assert "behind" in _missing({**whole, "a": look("a", committed=9_000), "c": look("a")}, "a")
    assert "disk" in _missing({**whole, "c": look("a", trouble="the disk is full")}, "a")
