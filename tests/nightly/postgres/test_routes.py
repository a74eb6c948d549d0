"""HAProxy and PgBouncer accept the configuration that the routes write."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from skips import needs

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.lab.interfaces import programs
from outlast._internal.lab.interfaces.base import HealthCheck, Role
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.routes import registry
from outlast._internal.postgres.routes.haproxy import config_text, haproxy_config
from outlast._internal.postgres.routes.pgbouncer import pgbouncer_config
from outlast._internal.postgres.servers.server_group import ServerGroup
from outlast._internal.systems.patroni.cluster import PatroniCluster
from outlast._internal.testing.fake_host import FakeLab


def patroni(spec: ClusterSpec, tmp_path: Path) -> PatroniCluster:
    words = Credentials({spec.user: "secret"}, tmp_path / "pgpass")
    return PatroniCluster(FakeLab(tmp_path), spec, words)


@needs("haproxy")
@pytest.mark.parametrize("checked_by", [PatroniCluster, ServerGroup])
def test_haproxy_accepts_the_generated_configuration(checked_by: type, tmp_path: Path) -> None:
    spec = load_cluster("patroni-3dcs")
    cluster = checked_by(FakeLab(tmp_path), spec, Credentials({}, tmp_path))
    text = haproxy_config(cluster, spec.services[0])
    file = tmp_path / "haproxy.cfg"
    file.write_text(text)
    done = subprocess.run(
        [programs.program("haproxy"), "-c", "-f", str(file)], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    asks = "OPTIONS /primary" if checked_by is PatroniCluster else "addr 127.0.0.1 port 20011"
    assert asks in text


@needs("haproxy")
def test_the_users_haproxy_settings_apply_and_rejected_ones_are_reported() -> None:
    services = "services=[{name: h, kind: haproxy}]"
    own = [
        "haproxy.inter=3s",
        "haproxy.fall=3",
        "haproxy.shutdown_sessions=off",
        "haproxy.write_check=/leader",
    ]
    spec = load_cluster("patroni", [services, *own])
    check = {role: settings_of_patroni(role) for role in (Role.PRIMARY, Role.STANDBY)}
    text = config_text(spec, spec.services[0], check, metrics=False)
    assert "inter 3s" in text and "fall 3" in text and "on-marked-down" not in text
    assert "OPTIONS /leader" in text and "OPTIONS /replica" in text
    assert registry.refused(spec) is None
    refused = registry.refused(load_cluster("patroni", [services, "haproxy.timeout_client=999999999d"]))
    assert refused is not None and "HAProxy rejected" in refused


@needs("pgbouncer")
def test_the_users_pgbouncer_settings_apply_and_rejected_ones_are_reported() -> None:
    both = "services=[{name: h, kind: haproxy}, {name: p, kind: pgbouncer}]"
    spec = load_cluster("patroni", [both, "pgbouncer.pool_mode=session"])
    text = pgbouncer_config(spec, spec.services[1], "/users")
    assert "pool_mode = session" in text and "listen_port = 6432" in text
    assert registry.refused(spec) is None
    for own, words in (
        ("no_such=1", "unknown parameter"),
        ("pool_mode=sometimes", "invalid value"),
        ("listen_port=1", "cannot be set"),
    ):
        refused = registry.refused(load_cluster("patroni", [both, f"pgbouncer.{own}"]))
        assert refused is not None and words in refused


def settings_of_patroni(role: Role) -> HealthCheck:
    return HealthCheck(8008, "/primary" if role is Role.PRIMARY else "/replica")
