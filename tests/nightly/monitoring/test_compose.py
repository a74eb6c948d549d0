"""A project from ``outlast export compose`` starts with plain Compose, is monitored, and fails over.

Outlast starts and attaches it like any other project.
"""

from __future__ import annotations

import subprocess
from functools import partial
from pathlib import Path

import pytest
from benchmarks.plain_compose import Project, with_ports
from daemon import at_the_daemon, need_base_image
from program import outlast
from waiting import until

from outlast._internal.base.config import load_cluster
from outlast._internal.monitoring.compose_export.parts import HOME

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker"), pytest.mark.timeout(900)]


@pytest.mark.parametrize("system", ["patroni", "pg_auto_failover", "pgpool"])
def test_an_exported_project_starts_with_monitoring_and_fails_over(system: str, tmp_path: Path) -> None:
    need_base_image()
    ranked = ["nodes=[{}, {priority: 10}, {priority: 90}]"] if system == "pgpool" else []
    settings = with_ports(system, ["sync=on", *ranked])
    sets = [word for setting in settings for word in ("--set", setting)]
    done = outlast("export", "compose", system, "--with", "monitoring", *sets, "-o", str(tmp_path))
    assert done.code == 0, done.err
    spec = load_cluster(system, settings)
    project = Project(tmp_path, spec)
    project.build()
    try:
        project.up()
        first = until(lambda: project.write(1), "a write", 60)
        others = [node.name for node in spec.nodes if node.name != first]
        until(lambda: all(project.written(node) == [1] for node in others), "all standbys to follow", 60)
        until(lambda: "outlast" in project.watched(), "Prometheus to hear of the cluster", 30)
        if system == "pgpool":
            until(lambda: "successfully started" in project.ask("logs", "pgpool"), "Pgpool-II to start", 60)
            assert "failover.sh" not in project.ask("logs", "pgpool"), (
                "it gave up a server that was being made"
            )
        project.ask("kill", first)
        second = until(lambda: project.write(2, without=first), "a write after the failover", 90)
        assert second in (others[-1:] if ranked else others)
        project.ask("start", first)
        until(lambda: project.written(first) == [1, 2], "the old primary to follow", 90)
    finally:
        project.down()


@pytest.mark.parametrize("system", ["patroni", "pg_auto_failover", "pgpool"])
def test_up_finds_the_cluster_of_a_project_and_down_removes_only_what_it_added(
    system: str, tmp_path: Path
) -> None:
    need_base_image()
    folder, spec = tmp_path / "shop", load_cluster(system, [])
    assert outlast("export", "compose", system, "-o", str(folder)).code == 0
    Project(folder, spec).build()
    older = ["--label=com.docker.compose.project=shop", "shop_older"]
    subprocess.run(["docker", "volume", "create", *older], check=True)
    before, file = at_the_daemon(), str(folder / "docker-compose.yml")
    try:
        up = outlast("up", "--compose", file, "--json", timeout_s=300)
        assert up.code == 0, up.err
        assert {node["name"] for node in up.json["nodes"]} == {node.name for node in spec.nodes}
        assert "already has containers" in outlast("up", "--compose", file, "--name=again").err
        written = tmp_path / "found.yaml"
        attached = outlast(
            "attach", "--compose=shop", "--name=second", "--allow=switchover", "-o", str(written), "--json"
        )
        assert attached.code == 0, attached.err
        assert attached.json["manager"] == ("none" if system == "pgpool" else system)
        passwords = [line.partition("=")[2] for line in (folder / ".env").read_text().split()]
        assert not any(password in written.read_text() for password in passwords)
        if system != "pgpool":
            moved = outlast("switchover", "--lab=second")
            assert moved.code == 0, moved.err
        assert outlast("down", "--lab=second").code == 64
    finally:
        assert outlast("down", "--all", "--json").json["residue"] == []
    assert at_the_daemon() == before
    subprocess.run(["docker", "volume", "rm", "shop_older"], check=True)


def test_pg_auto_failover_gets_the_settings_that_its_create_command_has_no_option_for(tmp_path: Path) -> None:
    need_base_image()
    settings = ["sync=on", "ports={}", "pg_auto_failover={network_partition_timeout: 7}"]
    sets = [word for setting in settings for word in ("--set", setting)]
    assert outlast("export", "compose", "pg_auto_failover", *sets, "-o", str(tmp_path)).code == 0
    spec = load_cluster("pg_auto_failover", settings)
    project = Project(tmp_path, spec)
    project.build()
    try:
        project.up()
        for node in spec.nodes:
            inside = partial(project.ask, "exec", "-T", node.name)
            until(
                partial(inside, "find", HOME, "-maxdepth", "1", "-name", "settings-applied"), "settings", 240
            )
            assert inside("pg_autoctl", "config", "get", "timeout.network_partition_timeout") == "7"
        assert inside("pg_autoctl", "get", "formation", "number-sync-standbys") == "0"
    finally:
        project.down()
