"""Each import format: which settings are kept, changed or left out, and why."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.quick.translate.test_importers import SAMPLES, SETS, imported, said, sample

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.importers.base import Action, without_secrets
from outlast._internal.base.config.writing import written
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.model.patroni_dynamic import effective_timing
from outlast._internal.translate.this_machine import ThisMachine

TAKEN, CHANGED, LEFT_OUT = Action.TAKEN, Action.CHANGED, Action.LEFT_OUT


def files(tmp_path: Path, **texts: str) -> list[Path]:
    for name, text in texts.items():
        (tmp_path / name.replace("_", ".")).write_text(text)
    return [tmp_path / name.replace("_", ".") for name in texts]


def test_three_patroni_files_and_their_balancers_are_one_cluster() -> None:
    names = (*SETS["patroni"], "haproxy.cfg", "pgbouncer.ini")
    found = imported(*(SAMPLES / name for name in names))
    spec = found.spec
    assert (spec.name, spec.system, spec.sync, spec.subnet) == ("orders", "patroni", "on", "10.20.0.0/24")
    assert [(node.name, node.address) for node in spec.nodes] == [
        ("pg1", "10.20.0.11"),
        ("pg2", "10.20.0.12"),
        ("pg3", "10.20.0.13"),
    ]
    assert [member.address for member in spec.dcs] == ["10.20.0.21", "10.20.0.22", "10.20.0.23"]
    assert [service.kind for service in spec.services] == ["haproxy", "pgbouncer"]
    assert spec.nodes[2].tags["noloadbalance"] is True
    assert (spec.haproxy.inter, spec.haproxy.fall, spec.haproxy.rise) == ("3s", 3, 2)
    assert spec.haproxy.read_check == "/replica?lag=16MB"
    assert spec.pgbouncer["default_pool_size"] == "10"
    assert (spec.database, spec.user) == ("orders", "orders_app")
    assert spec.patroni["ttl"] == 20 and not spec.watchdog and spec.checksums


def test_changed_and_omitted_patroni_settings_have_a_reason() -> None:
    found = sample("patroni")
    assert said(found, "wal_keep_segments")[0][0] is CHANGED
    assert "postgresql.parameters.wal_keep_size: 128MB" in said(found, "wal_keep_segments")[0][1]
    assert "backup=on" in said(found, "archive_command")[0][1]
    assert said(found, "callbacks")[0] == (
        LEFT_OUT,
        "this program is not available in the lab",
    )
    assert said(found, "post_bootstrap")[0][0] is LEFT_OUT
    assert "initdb option locale" in said(found, "initdb.1")[0][1]
    assert said(found, "replication.username")[0] == (CHANGED, "the lab uses the role replicator instead")
    assert "host replication replicator 10.20.0.0/24 md5" in said(found, "pg_hba.1")[0][1]
    assert said(found, "pg_hba.3")[0][0] is LEFT_OUT  # reject would come before the lab's own rules
    assert "outlast install postgresql 17" in said(found, "bin_dir")[0][1]


def test_libraries_choose_a_version_that_has_them_and_the_others_are_left_out(tmp_path: Path) -> None:
    text = (
        "scope: a\npostgresql: {parameters: {shared_preload_libraries: 'pg_stat_statements,timescaledb'}}\n"
    )
    found = imported(*files(tmp_path, p_yml=text))
    assert (found.spec.version, found.spec.production_version) == (15, None)
    assert found.spec.postgresql.parameters["shared_preload_libraries"] == "pg_stat_statements"
    words = [words for _, words in said(found, "shared_preload_libraries")]
    assert any("the selected PostgreSQL does not include timescaledb" in one for one in words)


@pytest.mark.parametrize(
    ("image", "version", "production_version"),
    [("17", 17, "17"), ("17.10-bookworm", 17, "17.10"), ("11.22", 15, "11.22"), ("9.6", 15, "9.6")],
)
def test_a_version_that_the_machine_lacks_is_kept(image, version, production_version, tmp_path: Path) -> None:
    found = imported(*files(tmp_path, compose_yml=f"services: {{db: {{image: 'postgres:{image}'}}}}\n"))
    (file,) = files(tmp_path, cluster_yaml=written(found.spec))
    spec = load_cluster(str(file))
    assert (spec.version, spec.production_version) == (version, production_version)


def test_contrib_libraries_are_kept_for_a_version_that_can_be_fetched() -> None:
    assert ThisMachine().lacking(37, ("pg_stat_statements", "timescaledb")) == ("timescaledb",)


def test_a_parameter_that_postgresql_rejects_is_left_out_with_its_error(tmp_path: Path) -> None:
    (file,) = files(tmp_path, p_yml="scope: a\npostgresql: {parameters: {old_parameter: 1, work_mem: 8MB}}\n")
    found = imported(file)
    assert dict(found.spec.postgresql.parameters) == {"work_mem": "8MB", "wal_retrieve_retry_interval": "5s"}
    assert said(found, "old_parameter") == [(LEFT_OUT, "PostgreSQL says: no")]


@pytest.mark.parametrize(
    ("asked", "runs"),
    [
        ((30, 10, 10), (30, 10, 10)),
        ((30, 10, 12), (30, 6, 12)),
        ((30, 10, 20), (30, 1, 14)),
        ((5, 1, 1), (20, 1, 3)),
    ],
)
def test_timing_is_what_patroni_would_run_with(
    asked: tuple[int, int, int], runs: tuple[int, int, int]
) -> None:
    from patroni.config import Config

    names = ("ttl", "loop_wait", "retry_timeout")
    theirs = dict(zip(names, asked, strict=True))
    Config._validate_and_adjust_timeouts(Config.__new__(Config), theirs)
    assert (
        effective_timing(dict(zip(names, asked, strict=True)))
        == dict(zip(names, runs, strict=True))
        == theirs
    )


def test_one_patroni_file_expands_to_three_nodes_or_the_requested_number() -> None:
    assert len(imported(SAMPLES / "patroni-1.yml").spec.nodes) == 3
    five = imported(SAMPLES / "patroni-1.yml", nodes=5)
    assert [node.name for node in five.spec.nodes] == ["pg1", *(f"pg-node-{n}" for n in range(2, 6))]
    assert five.spec.subnet == "10.20.0.0/24"


def test_servers_on_one_machine_are_known_by_their_ports(tmp_path: Path) -> None:
    given = files(
        tmp_path,
        a_yml="scope: x\nname: a\npostgresql: {connect_address: '127.0.0.1:5432'}\n",
        b_yml="scope: x\nname: b\npostgresql: {connect_address: '127.0.0.1:5433'}\n",
        h_cfg="listen pg\n  option httpchk\n  server s0 127.0.0.1:5432 check port 8008\n"
        "  server s1 127.0.0.1:5433 check port 8009\n",
    )
    assert [node.name for node in imported(*given).spec.nodes] == ["a", "b"]


def test_a_cluster_file_needs_no_import(tmp_path: Path) -> None:
    (file,) = files(tmp_path, c_yaml="system: patroni\nnodes: 3\n")
    with pytest.raises(ConfigError, match="already an Outlast cluster file"):
        imported(file)


def test_replacing_consul_with_etcd_is_reported(tmp_path: Path) -> None:
    (file,) = files(tmp_path, p_yml="scope: a\nname: n\nconsul: {host: localhost:8500, token: t}\n")
    assert "etcd instead of consul" in said(imported(file), "consul")[0][1]


def test_haproxys_own_defaults_apply_to_unset_timings(tmp_path: Path) -> None:
    (file,) = files(
        tmp_path, h_cfg="listen pg\n  bind *:5432\n  option pgsql-check user x\n  server a 10.0.0.1 check\n"
    )
    found = imported(file)
    own = found.spec.haproxy
    assert (own.inter, own.fastinter, own.downinter, own.fall, own.rise) == ("2s", "2s", "2s", 3, 2)
    assert not own.shutdown_sessions
    assert found.spec.system == "streaming"
    assert said(found, "option pgsql-check")[0][0] is CHANGED


def test_pgpool_s_own_failover_commands_are_replaced_and_its_checks_taken() -> None:
    found = sample("pgpool")
    spec = found.spec
    assert spec.system == "pgpool" and [node.name for node in spec.nodes] == ["server0", "server1", "server2"]
    assert spec.pgpool["health_check_period"] == "1" and "failover_command" not in spec.pgpool
    assert "the lab uses Outlast's failover command" in said(found, "failover_command")[0][1]
    assert said(found, "use_watchdog")[0][0] is LEFT_OUT
    assert spec.subnet == "10.30.0.0/24"


def test_a_compose_import_includes_mounted_files_and_ports() -> None:
    found = sample("compose")
    spec = found.spec
    assert (spec.name, spec.system, spec.sync, spec.version) == ("shop", "patroni", "on", 16)
    assert [node.name for node in spec.nodes] == ["patroni1", "patroni2", "patroni3"]
    assert len(spec.dcs) == 3
    assert dict(spec.ports) == {"haproxy": 25432, "haproxy/read": 25433}
    assert spec.haproxy.write_check == "/read-write" and spec.haproxy.maxconn == 400
    assert said(found, "services.adminer")[0][0] is LEFT_OUT


SPILO = """
services:
  etcd: {image: "quay.io/coreos/etcd:v3.5.9", hostname: etcd}
  db:
    image: ghcr.io/zalando/spilo-16:3.2-p2
    deploy: {replicas: 3}
    environment:
      SCOPE: spilo
      PGPASSWORD_SUPERUSER: words-of-mine
      ETCD3_HOSTS: "'etcd:2379'"
      SPILO_CONFIGURATION: |
        bootstrap:
          dcs: {ttl: 20, loop_wait: 2, retry_timeout: 3, synchronous_mode: true}
        postgresql:
          parameters: {work_mem: 4MB}
"""
REPMGR = """
services:
  pg-0:
    image: bitnami/postgresql-repmgr:16
    environment:
      - POSTGRESQL_PASSWORD=words-of-mine
      - POSTGRESQL_DATABASE=shop
      - REPMGR_PASSWORD=words-of-mine
      - REPMGR_PRIMARY_HOST=pg-0
      - REPMGR_NODE_NAME=pg-0
      - POSTGRESQL_SHARED_PRELOAD_LIBRARIES=repmgr
  pg-1:
    image: bitnami/postgresql-repmgr:16
    environment: [REPMGR_NODE_NAME=pg-1, REPMGR_PRIMARY_HOST=pg-0]
"""
TIMESCALE = """
services:
  timescaledb:
    image: timescale/timescaledb:latest-pg16
    command: ["postgres", "-c", "shared_preload_libraries=timescaledb", "-c", "max_connections=50"]
    environment: {POSTGRES_USER: app, POSTGRES_PASSWORD: words-of-mine, POSTGRES_DB: metrics}
    ports: ["5432"]
"""


def test_spilo_s_environment_is_read_as_patroni_s_own(tmp_path: Path) -> None:
    (file,) = files(tmp_path, c_yml=SPILO)
    found = imported(file)
    assert (found.spec.name, found.spec.sync, len(found.spec.nodes)) == ("spilo", "on", 3)
    assert found.spec.patroni["ttl"] == 20 and found.spec.postgresql.parameters["work_mem"] == "4MB"
    assert "words-of-mine" not in repr(found)


def test_bitnamis_repmgr_image_makes_a_cluster_of_repmgr(tmp_path: Path) -> None:
    (file,) = files(tmp_path, c_yml=REPMGR)
    found = imported(file)
    assert (found.spec.system, found.spec.primary().name, found.spec.database) == (
        "repmgr",
        "pg-0",
        "shop",
    )
    assert "words-of-mine" not in repr(found)


def test_pgpool_before_repmgr_is_left_out_with_a_warning(tmp_path: Path) -> None:
    (file,) = files(tmp_path, c_yml=REPMGR + "  pgpool: {image: bitnami/pgpool:4, ports: ['15432:5432']}\n")
    found = imported(file)
    assert found.spec.system == "repmgr" and not found.spec.ports
    assert any("does not route clients through Pgpool-II" in warning.text for warning in found.warnings)


def test_a_single_timescale_container_stays_one_server(tmp_path: Path) -> None:
    (file,) = files(tmp_path, c_yml=TIMESCALE)
    spec = imported(file).spec
    assert (len(spec.nodes), spec.version, spec.user, spec.database) == (1, 16, "app", "metrics")
    assert spec.postgresql.parameters["max_connections"] == "50"


SPLIT = """
include: [etcd.yml]
services:
  db1:
    build: ./database
    hostname: db1
    env_file: db.env
    environment: {PATRONI_SCOPE: "${SCOPE}"}
  db2: {build: ./database}
  reports: {image: "postgres:16", command: psql -f report.sql, environment: {PGHOST: db1}}
  rehearsal: {build: ./database, profiles: [restore]}
  pool: {image: "bitnami/pgbouncer:1", environment: {PGBOUNCER_POOL_MODE: transaction, PGBOUNCER_PORT: 6432}}
"""


def test_a_compose_file_is_read_with_what_it_refers_to(tmp_path: Path) -> None:
    (tmp_path / "database").mkdir()
    (tmp_path / "database" / "Dockerfile").write_text(
        "FROM ghcr.io/zalando/spilo-16:3.2 AS base\nUSER root\n"
    )
    (tmp_path / ".env").write_text("SCOPE=shop\nPASSWORD=words-of-mine\n")
    (tmp_path / "db.env").write_text("POSTGRES_DB=orders\nPOSTGRES_PASSWORD=words-of-mine\nTZ=UTC\n")
    (tmp_path / "etcd.yml").write_text("services: {etcd: {image: 'quay.io/coreos/etcd:v3.5.9'}}\n")
    (file,) = files(tmp_path, c_yml=SPLIT)
    found = imported(file)
    spec = found.spec
    assert (spec.name, spec.system, spec.database) == ("shop", "patroni", "orders")
    assert [node.name for node in spec.nodes] == ["db1", "db2"]
    assert said(found, "services.reports") == [
        (LEFT_OUT, "this container is a client of the cluster, not a server")
    ]
    assert said(found, "services.rehearsal")[0][0] is LEFT_OUT
    assert spec.pgbouncer["pool_mode"] == "transaction"
    assert {service.kind for service in spec.services} == {"haproxy", "pgbouncer"}
    assert said(found, "services.etcd") == [(TAKEN, "an etcd member")]
    assert "words-of-mine" not in repr(found)


def test_pg_auto_failovers_monitor_and_demo_client_are_not_nodes(tmp_path: Path) -> None:
    text = """
services:
  monitor: {image: "citusdata/pg_auto_failover:demo", command: pg_autoctl node run}
  node1: {image: "citusdata/pg_auto_failover:demo", command: pg_autoctl node run, environment: {PGUSER: ad}}
  node2: {image: "citusdata/pg_auto_failover:demo", command: pg_autoctl node run}
  demo: {image: "citusdata/pg_auto_failover:demo", command: pg_autoctl do demo run}
"""
    (file,) = files(tmp_path, c_yml=text)
    spec = imported(file).spec
    assert (spec.system, [node.name for node in spec.nodes]) == ("pg_auto_failover", ["node1", "node2"])
    assert spec.user == "ad"


def test_a_cluster_of_cloudnative_pg_is_found_among_other_resources(tmp_path: Path) -> None:
    text = """
apiVersion: v1
kind: Secret
metadata: {name: app}
stringData: {password: words-of-mine}
---
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: ledger}
spec:
  instances: 3
  imageName: ghcr.io/cloudnative-pg/postgresql:16.4
  postgresql:
    synchronous: {method: any, number: 1}
    parameters: {work_mem: 8MB}
  bootstrap: {initdb: {database: ledger, owner: clerk}}
  storage: {size: 1Gi}
---
apiVersion: postgresql.cnpg.io/v1
kind: Pooler
spec: {cluster: {name: ledger}, pgbouncer: {poolMode: session, parameters: {default_pool_size: "10"}}}
"""
    (file,) = files(tmp_path, c_yaml=text)
    found = imported(file)
    spec = found.spec
    assert [node.name for node in spec.nodes] == ["ledger-1", "ledger-2", "ledger-3"]
    assert (spec.sync, spec.version, spec.database, spec.user) == ("quorum", 16, "ledger", "clerk")
    assert dict(spec.pgbouncer) == {"pool_mode": "session", "default_pool_size": "10"}
    assert next(note.at.line for note in found.notes if note.at.key == "spec.storage.size") == 17
    assert "words-of-mine" not in repr(found)


def test_a_hand_written_tcp_check_of_patronis_api_identifies_patroni(tmp_path: Path) -> None:
    text = (
        "backend rw\n  option tcp-check\n  tcp-check connect port 8008\n"
        "  tcp-check send GET\\ /primary\\ HTTP/1.0\\r\\n\\r\\n\n  server a a:5432 check\n  server b b:5432 check\n"
    )
    (file,) = files(tmp_path, h_cfg=text)
    spec = imported(file).spec
    assert (spec.system, spec.haproxy.write_check) == ("patroni", "/primary")


def test_autobase_s_inventory_and_variables_are_one_cluster() -> None:
    found = sample("autobase")
    spec = found.spec
    assert (spec.name, spec.version, spec.database, spec.user) == ("billing", 16, "billing", "billing")
    assert spec.nodes[2].tags == {"nosync": True, "nofailover": True}
    assert {service.kind for service in spec.services} == {"haproxy", "pgbouncer"}
    assert (spec.patroni["loop_wait"], spec.patroni["retry_timeout"]) == (6, 12)
    assert said(found, "loop_wait")[0][0] is CHANGED
    assert said(found, "shared_buffers")[0] == (LEFT_OUT, "Ansible computes this value for each machine")


def test_a_yaml_inventory_is_imported_without_its_password(tmp_path: Path) -> None:
    text = """
all:
  vars: {patroni_cluster_name: y, ansible_password: words-of-mine}
  children:
    etcd_cluster: {hosts: {10.0.0.1: , 10.0.0.2: , 10.0.0.3: }}
    master: {hosts: {10.0.0.1: {hostname: a}}}
    replica: {hosts: {10.0.0.2: {hostname: b}}}
"""
    (file,) = files(tmp_path, inventory_yml=text)
    found = imported(file)
    assert [node.name for node in found.spec.nodes] == ["a", "b"] and found.spec.name == "y"
    assert len(found.spec.dcs) == 3 and "words-of-mine" not in repr(found)


@pytest.mark.parametrize(
    "text",
    [
        "host=a password=hunter2 user=b",
        "postgres://me:hunter2@db/x",
        "AWS_SECRET_ACCESS_KEY=hunter2 wal-g push",
        "token: 'hunter2'",
    ],
)
def test_what_looks_like_a_password_is_never_shown(text: str) -> None:
    assert "hunter2" not in without_secrets(text)
