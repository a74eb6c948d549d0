"""The configuration that routes generate, and which routes a cluster has."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.config import ClusterSpec, load_cluster, load_drill
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.interfaces import programs
from outlast._internal.lab.interfaces.base import Role
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.routes import registry
from outlast._internal.postgres.routes.haproxy import HaproxyService, config_text
from outlast._internal.postgres.routes.health import CheckedNode, HealthConfig, NodeHealth
from outlast._internal.postgres.routes.pgbouncer import PgbouncerService, pgbouncer_config, userlist
from outlast._internal.systems.patroni.cluster import PatroniCluster
from outlast._internal.testing.fake_host import FakeLab


def patroni(spec: ClusterSpec, tmp_path: Path) -> PatroniCluster:
    words = Credentials({spec.user: "secret"}, tmp_path / "pgpass")
    return PatroniCluster(FakeLab(tmp_path), spec, words)


@pytest.fixture
def _all_installed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda name, path=None: f"/usr/bin/{name}")


@pytest.mark.usefixtures("_all_installed")
def test_a_route_adds_its_services_only_once() -> None:
    bare = load_cluster("patroni")
    routed = registry.with_route(bare, "pgbouncer")
    assert [service.kind for service in routed.services] == ["haproxy", "pgbouncer"]
    assert len({member.address for member in routed.members()}) == len(routed.members())
    assert registry.with_route(routed, "haproxy") == routed
    assert registry.with_route(bare, "libpq") == bare


@pytest.mark.usefixtures("_all_installed")
def test_a_name_that_is_taken_is_not_given_to_a_service() -> None:
    spec = load_cluster("patroni", ["nodes=[haproxy, b, c]"])
    assert [service.name for service in registry.with_route(spec, "haproxy").services] == ["haproxy-2"]


def test_a_route_whose_program_is_missing_is_refused_with_an_install_hint(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(shutil, "which", lambda name, path=None: None)
    with pytest.raises(UnavailableError, match=r"haproxy is not installed.*make systems"):
        registry.with_route(load_cluster("patroni"), "haproxy")
    assert "make systems" in (HaproxyService().unavailable_reason(load_cluster("patroni")) or "")
    monkeypatch.setattr(programs, "checkout", lambda: None)  # an installed copy has no Makefile
    assert programs.missing("haproxy") == "haproxy is not installed (apt-get install haproxy)"


def test_pgbouncer_without_an_haproxy_is_refused() -> None:
    spec = load_cluster("patroni", ["services=[{name: pool, kind: pgbouncer}]"])
    assert "haproxy" in (PgbouncerService().unavailable_reason(spec) or "")


def test_a_drill_names_a_route_that_exists() -> None:
    assert load_drill("switchover", ["route=pgbouncer"]).route == "pgbouncer"
    with pytest.raises(ConfigError, match="route"):
        load_drill("switchover", ["route=carrier-pigeon"])


def test_a_cluster_whose_lab_lacks_the_balancer_has_no_route_through_it(tmp_path: Path) -> None:
    cluster = patroni(load_cluster("patroni-3dcs"), tmp_path)
    assert {one.kind for one in registry.routes(cluster)} == {"libpq"}
    with pytest.raises(UnavailableError, match="no haproxy route"):
        registry.check_route(cluster, "haproxy")
    registry.check_route(cluster, "libpq")


def test_routes_lead_clients_to_a_role_and_hold_no_password() -> None:
    spec = load_cluster("patroni-3dcs")
    for kind, ports in (("libpq", "5432,5432,5432"), ("haproxy", "5000")):
        views = registry.ROUTES[kind].views(spec, {})
        assert [one.name for one in views] == [f"{kind}-primary", f"{kind}-standby"]
        asked = [conninfo_to_dict(one.dsn) for one in views]
        assert [one["target_session_attrs"] for one in asked] == ["read-write", "prefer-standby"]
        assert str(asked[0]["port"]) == ports
        assert all("password" not in one for one in asked)


def test_a_preferred_zone_is_tried_first_for_reads_and_does_not_affect_writes() -> None:
    spec = load_cluster("three-zones", ["prefer_zone=c", "services=[{name: h, kind: haproxy}]"])
    a, b, c = (node.address for node in spec.nodes)
    _writes, reads = registry.ROUTES["libpq"].views(spec, {})
    assert conninfo_to_dict(reads.dsn)["host"] == f"{c},{a},{b}"
    text = config_text(spec, spec.services[0], dict.fromkeys((Role.PRIMARY, Role.STANDBY)), metrics=False)
    write, read = text.split("listen read")
    assert "backup" not in write
    assert [line.split()[1] for line in read.splitlines() if line.endswith(" backup")] == [
        "pg-node-1",
        "pg-node-2",
    ]


def test_pgbouncer_gets_write_and_read_targets_and_quoted_passwords() -> None:
    spec = load_cluster("patroni", ["services=[{name: h, kind: haproxy}, {name: p, kind: pgbouncer}]"])
    text = pgbouncer_config(spec, spec.services[1], "/users")
    address = spec.services[0].address
    assert f"appdb_read = host={address} port=5001 dbname=appdb" in text
    assert f"* = host={address} port=5000" in text
    assert userlist({'a"b': 'x"y\\z'}) == '"a""b" "x""y\\z"\n'


def test_a_health_check_passes_for_the_servers_role_only_while_the_sample_is_fresh() -> None:
    node = CheckedNode("n", "127.0.0.1", 1, 2)
    health = NodeHealth(node, HealthConfig((node,), "d", "u", "p"))
    assert not health.passes("/primary", 0)
    health.note(in_recovery=False, at_ns=NS_PER_S)
    assert health.passes("/primary", NS_PER_S + 1) and not health.passes("/standby", NS_PER_S + 1)
    health.note(in_recovery=True, at_ns=2 * NS_PER_S)
    assert health.passes("/standby", 2 * NS_PER_S + 1) and not health.passes("/primary", 2 * NS_PER_S + 1)
    assert not health.passes("/standby", 3 * NS_PER_S)
    config = HealthConfig((node,), "d", "u", "p")
    assert HealthConfig.from_document(config.to_document()) == config
