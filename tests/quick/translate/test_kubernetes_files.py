"""Operators' manifests and charts' values become the cluster that the operator or the chart would run."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.patroni.settings import PatroniTiming, timing
from outlast._internal.translate.evidence import Basis, Fact, ImportOptions
from outlast._internal.translate.importing import Imported, import_files
from outlast._internal.translate.this_machine import ThisMachine

CNPG = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: db}\nspec:\n  instances: 3\n"
ZALANDO = (
    "apiVersion: acid.zalan.do/v1\nkind: postgresql\nmetadata: {name: db}\nspec:\n  numberOfInstances: 3\n"
)
CRUNCHY = "kind: PostgresCluster\nmetadata: {name: db}\nspec:\n  instances: [{replicas: 2}, {name: more}]\n"
POOLER = "apiVersion: postgresql.cnpg.io/v1\nkind: Pooler\nspec: {cluster: {name: db}, pgbouncer: {}}\n"
HA = "pgpool: {replicaCount: 2}\npostgresql:\n  password: words-of-mine\n"
REPLICATED = "architecture: replication\nreadReplicas: {replicaCount: 2}\n"


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def imported(*texts: str, **options: Any) -> Imported:
    files = [f"{number}.yaml" for number in range(len(texts))]
    for file, text in zip(files, texts, strict=True):
        Path(file).write_text(text)
    return import_files(files, ThisMachine(), options=ImportOptions(**options))


def warnings(found: Imported) -> str:
    return "\n".join(warning.text for warning in found.warnings)


@pytest.mark.parametrize(
    ("text", "system", "sync"),
    [
        (CNPG, "patroni", ("off", None, 1)),
        (CNPG + "  postgresql: {synchronous: {method: any, number: 2}}", "patroni", ("quorum", True, 2)),
        (CNPG + "  postgresql: {synchronous: {method: first, number: 1}}", "patroni", ("strict", None, 1)),
        (
            CNPG + "  postgresql: {synchronous: {method: first, number: 1, dataDurability: preferred}}",
            "patroni",
            ("on", None, 1),
        ),
        (CNPG + "  minSyncReplicas: 1\n  maxSyncReplicas: 2", "patroni", ("quorum", None, 2)),
        (
            ZALANDO
            + "  patroni: {synchronous_mode: true, synchronous_mode_strict: true, synchronous_node_count: 2}",
            "patroni",
            ("strict", None, 2),
        ),
        (
            ZALANDO + "  postgresql: {parameters: {synchronous_standby_names: '*'}}",
            "patroni",
            ("strict", None, 1),
        ),
        (
            CRUNCHY
            + "  patroni: {dynamicConfiguration: {synchronous_mode: quorum, synchronous_mode_strict: true}}",
            "patroni",
            ("quorum", True, 1),
        ),
        ("type: postgresql\nmode: standalone", "patroni", ("off", None, 1)),
        ("cluster: {postgresql: {synchronous: {method: any, number: 1}}}", "patroni", ("quorum", True, 1)),
        (HA, "repmgr", ("off", None, 1)),
        (HA + "  syncReplication: true", "repmgr", ("strict", None, 2)),
        (
            HA + "  syncReplication: true\n  syncReplicationMode: ANY\n"
            "  extraEnvVars: [{name: POSTGRESQL_NUM_SYNCHRONOUS_REPLICAS, value: '1'}]",
            "repmgr",
            ("quorum", True, 1),
        ),
        (
            HA + "  extendedConf: |\n    synchronous_standby_names = 'ANY 2 (*)'",
            "repmgr",
            ("quorum", True, 2),
        ),
        (REPLICATED, "streaming", ("off", None, 1)),
        (
            REPLICATED + "replication: {synchronousCommit: 'on', numSynchronousReplicas: 2}",
            "streaming",
            ("strict", None, 2),
        ),
        (
            "replication: {enabled: true, slaveReplicas: 2,"
            " synchronousCommit: remote_apply, numSynchronousReplicas: 1}",
            "streaming",
            ("strict", None, 1),
        ),
    ],
)
def test_manager_nodes_and_synchronous_mode_are_the_real_ones(text: str, system: str, sync: object) -> None:
    found = imported(text)
    spec = found.spec
    assert (spec.system, len(spec.nodes)) == (system, 3)
    assert (spec.sync, spec.sync_strict, spec.sync_standbys) == sync
    assert "words-of-mine" not in repr(found)


@pytest.mark.parametrize(
    ("text", "version"),
    [
        (CNPG + "  imageName: registry.example:5000/postgresql:16.4-5-bookworm@sha256:17ab", "16.4"),
        (CNPG + "  imageName: timescale/timescaledb:2.15.1-pg14", "14"),
        (CNPG + "  imageName: registry.example:17/postgresql@sha256:15ab", None),
        (CNPG + "  imageCatalogRef: {name: all, major: 17}", "17"),
        ("version: {postgresql: '15'}\ncluster: {instances: 3}", "15"),
        (HA + "  image: {tag: 16.3.0-debian-12-r1}", "16.3"),
    ],
)
def test_the_version_is_read_from_the_tag_alone(text: str, version: str | None) -> None:
    found = imported(text)
    assert found.spec.production_version == version
    basis = found.fact(Fact.VERSION).evidence.basis
    assert basis is (Basis.READ if version else Basis.UNKNOWN)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (CNPG, "CloudNativePG does not use Patroni"),
        (CNPG + "  replica: {primary: other}", "replica of another cluster"),
        ("auth: {postgresPassword: x}", "has one server"),
        (CNPG + "  failoverDelay: 60", "does not support failoverDelay"),
        (ZALANDO + "  standby: {standby_host: other}", "replica of another cluster"),
        (ZALANDO + "  env: [{name: SPILO_CONFIGURATION, value: x}]", "SPILO_CONFIGURATION was not imported"),
        (CRUNCHY + "  standby: {enabled: true}", "replica of another cluster"),
        (HA + "  configurationCM: mine", "were not read"),
        (REPLICATED + "replication: {numSynchronousReplicas: 1}", "ignores this value without"),
    ],
)
def test_what_the_lab_does_differently_is_a_warning(text: str, words: str) -> None:
    assert words in warnings(imported(text))


@pytest.mark.parametrize("text", [ZALANDO, CRUNCHY])
def test_an_ordinary_manifest_of_an_operator_with_patroni_has_no_warning(text: str) -> None:
    assert warnings(imported(text)) == ""


def test_crunchy_s_own_keys_override_the_dynamic_configuration() -> None:
    found = imported(
        CRUNCHY + "  config: {parameters: {work_mem: 8MB}}\n  patroni:\n    syncPeriodSeconds: 5\n"
        "    dynamicConfiguration: {ttl: 90, postgresql: {parameters: {work_mem: 1MB}}}"
    )
    assert timing(found.spec) == PatroniTiming(30, 5, 10)
    assert found.spec.postgresql.parameters["work_mem"] == "8MB"
    assert "overrides this setting with leaderLeaseDurationSeconds" in warnings(found)


def test_zalando_s_operator_takes_zero_as_unset() -> None:
    spec = imported(ZALANDO + "  patroni: {ttl: 0, loop_wait: 5}").spec
    assert timing(spec) == PatroniTiming(30, 5, 10)
    assert spec.patroni["maximum_lag_on_failover"] == 32 * 2**20


def test_repmgr_gets_the_chart_s_timing_fencing_and_witness() -> None:
    spec = imported(
        HA + "  repmgrReconnectInterval: 7\n  repmgrFenceOldPrimary: true\nwitness: {create: true}"
    ).spec
    assert (spec.repmgr["reconnect_attempts"], spec.repmgr["reconnect_interval"]) == (2, 7)
    assert spec.repmgr["child_nodes_disconnect_command"] == "fence"
    assert [service.kind for service in spec.services] == ["witness"]


def test_one_of_several_clusters_is_chosen_and_gets_only_its_own_pooler() -> None:
    text = "---\n".join((CNPG, POOLER, CNPG.replace("db", "other").replace("3", "2")))
    with pytest.raises(ConfigError, match="2 clusters: db, other") as refused:
        imported(text)
    assert "--cluster" in str(refused.value.hint)
    other = imported(text, cluster="other").spec
    assert (other.name, len(other.nodes), other.services) == ("other", 2, ())
    assert imported(text, cluster="db").spec.pgbouncer["pool_mode"] == "session"


def test_a_pooler_may_have_a_file_of_its_own() -> None:
    assert "pgbouncer" in [service.kind for service in imported(POOLER, CNPG).spec.services]


def test_a_list_is_read_with_its_lines_as_yaml_and_as_json() -> None:
    found = imported(
        "apiVersion: v1\nitems:\n- kind: Secret\n- " + ZALANDO.replace("\n", "\n  ") + "\nkind: List\n"
    )
    at = found.fact(Fact.NODES).evidence.at
    assert at is not None and at.line == 8
    listed = {"kind": "List", "items": [{"kind": "postgresql", "spec": {"numberOfInstances": 4}}]}
    assert [len(imported(json.dumps(listed, indent=indent)).spec.nodes) for indent in (2, None)] == [4, 4]


@pytest.mark.parametrize(
    "text",
    [
        "redis: {architecture: replication}\npostgresql: {enabled: false, auth: {}}\n"
        "postgresql-ha: {postgresql: {replicaCount: 4}}",
        "apiVersion: v2\nkind: HelmRelease\n"
        "spec: {chart: {spec: {chart: postgresql-ha}}, values: {postgresql: {replicaCount: 4}}}",
    ],
)
def test_values_are_found_inside_a_parent_chart_and_a_release(text: str) -> None:
    spec = imported(text).spec
    assert (spec.system, len(spec.nodes)) == ("repmgr", 4)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (
            "architecture: replication\nauth: {rootPassword: x}\nprimary: {}\nsecondary: {replicaCount: 2}",
            "cannot detect the file format",
        ),
        ("replica:\n  replicaCount: 2\ningress:\n  hosts: [shop]", "cannot detect the file format"),
        (CNPG + "  postgresql: {synchronous: {method: all, number: 1}}", "must be any or first"),
        (CNPG + "  postgresql: {synchronous: {method: any}}", "is missing the number field"),
        (CNPG.replace("3", "0"), "from 1 to 32"),
        (CNPG.replace("3", "{{ .Values.instances }}"), "template"),
        (HA + "  syncReplication: maybe", "must be true or false"),
    ],
)
def test_another_chart_or_a_bad_value_is_refused(text: str, words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        imported(text)


@pytest.mark.parametrize(
    ("text", "nodes", "is_pooled"),
    [
        ("instanceReplicas: 2", 2, False),
        ("instanceReplicas: 4\npgBouncerReplicas: 1", 4, True),
        ("instanceReplicas: 2\npgBouncerConfig: {replicas: 2}", 2, True),
        ("instances: [{replicas: 3}, {name: more}]\ninstanceReplicas: 2", 4, False),
        ("crVersion: 2.6.0", 3, True),
        ("crVersion: 2.6.0\ninstances: [{replicas: 2}]\nproxy: {pgBouncer: {replicas: 0}}", 2, False),
    ],
)
def test_values_of_crunchys_and_perconas_charts(text: str, nodes: int, is_pooled: bool) -> None:
    patroni = "patroni: {leaderLeaseDurationSeconds: 40, dynamicConfiguration: {synchronous_mode: true}}"
    spec = imported(f"postgresVersion: 16\n{patroni}\n{text}").spec
    assert (spec.system, spec.sync, spec.version, spec.patroni["ttl"]) == ("patroni", "on", 16, 40)
    assert (len(spec.nodes), any(one.kind == "pgbouncer" for one in spec.services)) == (nodes, is_pooled)


def test_a_section_of_crunchys_values_has_the_name_that_it_states() -> None:
    found = imported("db: {name: shop, instanceSize: 5Gi, config: {parameters: {work_mem: 8MB}}}")
    assert found.spec.name == "shop"
    assert "has one server" in warnings(found)
    assert "the chart does not use them" in warnings(found)


def test_values_of_an_unknown_chart_are_refused_as_such() -> None:
    Path("values.yaml").write_text("postgresVersion: 16\ninstances: {name: ha, replicas: 3}")
    with pytest.raises(ConfigError, match="values belong to a Helm chart"):
        import_files(["values.yaml"], ThisMachine())


@pytest.mark.parametrize("line", ["backend_hostname0 = 'db'", "listen postgres", "[pgbouncer]"])
def test_a_config_map_is_not_taken_for_the_file_in_it(line: str) -> None:
    with pytest.raises(ConfigError, match="only ConfigMap"):
        imported(f"apiVersion: v1\nkind: ConfigMap\ndata:\n  own.conf: |-\n    # ours\n\n    {line}\n")
