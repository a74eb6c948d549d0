"""Each manager's own tool works through ``outlast exec``, without connection options."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from program import outlast
from skips import needs

pytestmark = pytest.mark.lab


@contextmanager
def lab(preset: str, *options: str) -> Iterator[dict[str, str]]:
    """Start a lab, and yield the name of one host of each role."""
    up = outlast("up", preset, "--name=tools", "--set=ports={}", *options)
    assert up.code == 0, up.err
    try:
        nodes = outlast("status", "--lab=tools", "--json").json["nodes"]
        yield {node["role"]: node["name"] for node in nodes}
    finally:
        assert outlast("down", "--lab=tools", "--json").json["residue"] == []


def run(host: str, *command: str) -> str:
    done = outlast("exec", "--lab=tools", host, "--", *command)
    assert done.code == 0, done.out + done.err
    return done.out


@needs("pg_autoctl")
def test_pg_autoctl_works_on_the_monitor_and_on_nodes() -> None:
    with lab("pg_auto_failover", "--set=services=[]") as hosts:
        standby = hosts["standby"]
        for host in (hosts["monitor"], standby):
            assert "secondary" in run(host, "pg_autoctl", "show", "state")
            assert "secondary" in run(host, "sh", "-c", "pg_autoctl show state")
            run(host, "pg_autoctl", "status")
        run(hosts["monitor"], "pg_autoctl", "perform", "promotion", "--name", standby)
        assert run(standby, "psql", "-U", "postgres", "-Atc", "SELECT pg_is_in_recovery()") == "f\n"


@pytest.mark.parametrize("tls", ["off", "on"])
def test_patronictl_and_etcdctl_find_the_cluster(tls: str) -> None:
    with lab("patroni", "--profile=fast", f"--set=tls={tls}") as hosts:
        standby = hosts["standby"]
        assert "Leader" in run(standby, "sh", "-c", "patronictl list")
        assert "Reload request received" in run(standby, "patronictl", "reload", "--force", "patroni")
        for host in (hosts["dcs"], standby):
            assert hosts["primary"] in run(host, "etcdctl", "get", "/service/patroni/leader")


def test_etcdctl_accepts_the_endpoint_that_the_user_gives() -> None:
    with lab("etcd") as hosts:
        first, second = hosts.values()
        endpoint = run(first, "etcdctl", "endpoint", "status").partition(",")[0]
        assert run(second, "etcdctl", "--endpoints", endpoint, "endpoint", "status").startswith(endpoint)


@needs("repmgr")
def test_repmgr_works_on_every_member_and_reads_the_file_that_the_user_gives() -> None:
    with lab("repmgr-witness") as hosts:
        for host in hosts.values():
            assert "* running" in run(host, "repmgr", "cluster", "show")
        assert "repmgr" in run(hosts["primary"], "repmgr", "--version")
        done = outlast(
            "exec", "--lab=tools", hosts["primary"], "--", "repmgr", "-f", "/absent", "cluster", "show"
        )
        assert done.code != 0
        assert "/absent" in done.err


@needs("pgpool")
def test_the_pcp_tools_log_in_to_the_balancer() -> None:
    with lab("pgpool") as hosts:
        assert "primary" in run(hosts["balancer"], "pcp_node_info", "-a")
        run(hosts["balancer"], "pcp_node_info", "--version")
