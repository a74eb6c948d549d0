"""The rules for operators' manifests: when each reports, and whether its advice can be followed."""

from pathlib import Path

import pytest
from sound_clusters import CLOUDNATIVE, CLOUDNATIVE_BACKUP, CRUNCHY, SECRET, ZALANDO, ZALANDO_OPERATOR

from outlast._internal.review.files import review_clusters

BARE = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata:\n  name: shop\nspec:\n  storage: {size: 50Gi}\n"
PLUGIN = "name: barman-cloud.cloudnative-pg.io"
WITH_PLUGIN = BARE + f"  plugins: [{{{PLUGIN}, parameters: {{barmanObjectName: store}}}}]\n"
STORE = (
    "apiVersion: barmancloud.cnpg.io/v1\nkind: ObjectStore\nmetadata: {name: store}\n"
    "spec: {configuration: {destinationPath: 's3://backups'}}\n"
)
SUSPENDED = CLOUDNATIVE_BACKUP + "  suspend: true\n"
SPECS = [
    ("instances: 0", True),
    ("primaryUpdateStrategy: supervised", True),
    ("instances: 2\n  primaryUpdateStrategy: supervised", False),
    ("postgresql: {synchronous: {method: any, number: 1, standbyNamesPre: [a], failoverQuorum: true}}", True),
    (
        "postgresql: {synchronous: {method: any, number: 1, standbyNamesPre: [a], dataDurability: preferred}}",
        True,
    ),
    ("postgresql: {synchronous: {method: any, number: 1, standbyNamesPre: [a]}}", False),
    ("postgresql: {parameters: {min_wal_size: 1GB}}", True),
    ("postgresql: {parameters: {max_wal_size: '80'}}", True),
    ("postgresql: {parameters: {min_wal_size: 2GB, max_wal_size: 2049MB}}", False),
    ("postgresql: {parameters: {min_wal_size: 512MB}}\n  walStorage: {size: 512Mi}", True),
    ("postgresql: {parameters: {shared_buffers: 1GB}}\n  resources: {requests: {memory: 1G}}", True),
    ("postgresql: {parameters: {shared_buffers: 1GB}}\n  resources: {requests: {memory: 1Gi}}", False),
    ("postgresql: {parameters: {shared_buffers: '16384'}}\n  resources: {requests: {memory: 1Gi}}", True),
    ("postgresql: {parameters: {shared_buffers: 2GB}}\n  resources: {limits: {memory: 1Gi}}", False),
    (
        "postgresql: {parameters: {shared_buffers: 2GB}}\n"
        "  resources: {requests: {memory: 1Gi}, limits: {hugepages-2Mi: 3Gi}}",
        False,
    ),
    ("primaryLease: {leaseDurationSeconds: 10}", True),
    ("primaryLease: {retryPeriodSeconds: 9}", True),
    ("primaryLease: {leaseDurationSeconds: 11, retryPeriodSeconds: 8}", False),
]
SCHEDULES = [
    *((text, True) for text in ("0 3 * * 0", "0 3 * * SUN", "0 0 25 * * *", "0 0 3 * * 7", "0 0 */0 * * *")),
    *((text, True) for text in ("0 0 5-3 * * *", "0 0 3 * * * *", "@nightly", "@every 1d")),
    *((text, False) for text in ("@daily", "@every 1h30m", "0 */15 1-5,22 ? JAN-dec mon/2", "0 3 * * 6")),
]


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def review(*documents, overlay="", **options):
    """Return each rule's finding. ``overlay`` is the rest of a kustomization that deploys the documents."""
    Path("db.yaml").write_text("---\n".join(documents))
    Path("kustomization.yaml").write_text(f"resources: [db.yaml]\n{overlay}")
    return {item.rule: item for item in review_clusters(["."], **options).items}


def annotated(text, annotation):
    return text.replace("  name: shop\n", f"  name: shop\n  annotations: {{{annotation}}}\n")


def scheduled(schedule):
    return CLOUDNATIVE_BACKUP.replace("0 0 2 * * *", schedule)


def patch(path, kind="Cluster"):
    return f"patches:\n- target: {{kind: {kind}}}\n  patch: '[{{op: add, path: {path}, value: x}}]'\n"


@pytest.mark.parametrize(("spec", "is_rejected"), SPECS)
def test_a_spec_is_an_error_only_if_the_operator_rejects_it(spec, is_rejected):
    errors = [rule for rule, item in review(f"{BARE}  {spec}\n").items() if item.severity == "error"]
    assert errors == (["operator-rejects"] if is_rejected else [])


@pytest.mark.parametrize(("schedule", "is_rejected"), SCHEDULES)
def test_a_schedule_is_an_error_only_if_the_operator_rejects_it(schedule, is_rejected):
    assert ("operator-rejects" in review(CLOUDNATIVE, scheduled(schedule))) == is_rejected


@pytest.mark.parametrize(
    ("schedule", "effect", "advice"),
    [
        ("0 3 * * *", "every hour", '"0 0 3 * * *"'),
        ("0 3 * * 6", "no backup runs in the other months", '"0 0 3 * * 6"'),
        ("0 3 * * 0", "takes no backups", '"0 0 3 * * 0"'),
        ("0 3 * * 7", "no backup runs in the other months", "Write six fields"),
        ("0 0 0 * *", "hour 0, day * and month *.", "Write six fields"),
    ],
)
def test_a_schedule_with_five_fields_gets_its_real_meaning_and_a_valid_correction(schedule, effect, advice):
    (item,) = review(CLOUDNATIVE, scheduled(schedule)).values()
    assert effect in item.consequence
    assert advice in item.correction


def test_the_advice_for_a_quorum_with_outside_standbys_can_be_followed():
    text = CLOUDNATIVE.replace("failoverQuorum: true", "standbyNamesPost: [remote]")
    assert review(text, CLOUDNATIVE_BACKUP)["no-failover-quorum"].correction.startswith("Raise number to 2")
    assert (
        review(text.replace("number: 1", "number: 2\n      failoverQuorum: true"), CLOUDNATIVE_BACKUP) == {}
    )


def test_the_advice_for_the_older_settings_removes_them_and_leaves_a_spare_standby():
    item = review(BARE + "  instances: 3\n  maxSyncReplicas: 2\n")["sync-not-required"]
    assert "remove spec.minSyncReplicas and spec.maxSyncReplicas" in item.correction
    assert "number: 1" in item.correction


@pytest.mark.parametrize("rule", ["single-instance", "sync-without-standby"])
def test_the_advice_names_the_operators_limit_on_instances(rule):
    assert "max_instances" in review(ZALANDO, f"{ZALANDO_OPERATOR}  max_instances: 1\n")[rule].correction


@pytest.mark.parametrize(
    ("shutdown_s", "delay_s", "correction"),
    [
        (10, 300, None),
        (100, 0, "Set it to 0."),
        (180, 300, "Set it to 0. That alone does not meet the RTO."),
    ],
)
def test_the_shutdown_is_not_blamed_for_the_failover_delay(shutdown_s, delay_s, correction):
    text = CLOUDNATIVE.replace("Timeout: 0", f"Timeout: {shutdown_s}\n  failoverDelay: {delay_s}")
    item = review(text, rto_s=120).get("shutdown-exceeds-rto")
    assert (item and item.correction) == correction


@pytest.mark.parametrize(
    ("text", "overlay"),
    [
        (CLOUDNATIVE, patch("/spec/postgresql/parameters/fsync")),
        (CLOUDNATIVE.replace('max_connections: "200"', "fsync: ${FSYNC}"), ""),
        (CRUNCHY, patch("/spec/config/parameters/fsync", "PostgresCluster")),
    ],
)
def test_an_unknown_parameter_is_named(text, overlay):
    assert "parameters.fsync" in review(text, CLOUDNATIVE_BACKUP, overlay=overlay)["manifest-unknown"].summary


def test_failover_that_is_turned_off_is_an_error_unless_an_overlay_may_turn_it_on():
    stopped = annotated(CLOUDNATIVE, "cnpg.io/reconciliationLoop: disabled")
    assert review(stopped)["operator-paused"].severity == "error"
    assert "operator-paused" not in review(
        stopped, overlay="commonAnnotations: {cnpg.io/reconciliationLoop: x}"
    )
    assert "operator-paused" in review(stopped, overlay="commonAnnotations: {team: sales}")
    assert "operator-paused" not in review(annotated(BARE, "cnpg.io/reconciliationLoop: disabled"))


def test_archiving_that_is_off_is_reported_only_beside_an_archive():
    skip = "cnpg.io/skipWalArchiving: enabled"
    assert review(annotated(CLOUDNATIVE, skip)).keys() == {"wal-not-archived"}
    assert "wal-not-archived" not in review(annotated(BARE, skip))
    zalando = ZALANDO.replace("    parameters:\n", "    parameters:\n      archive_mode: 'off'\n")
    assert review(zalando, ZALANDO_OPERATOR) == {}
    assert "wal-not-archived" in review(zalando, ZALANDO_OPERATOR + "  aws_or_gcp: {wal_s3_bucket: wal}\n")
    assert "wal-not-archived" in review(zalando + "  env: [{name: WAL_S3_BUCKET, value: wal}]\n")


@pytest.mark.parametrize(("name", "is_reported"), [("store", False), ("stoer", True), ("'${NAME}'", False)])
def test_a_store_is_missing_only_if_none_may_have_its_name(name, is_reported):
    assert (
        "wal-not-archived" in review(WITH_PLUGIN, STORE.replace("name: store", f"name: {name}"))
    ) == is_reported


def test_a_suspended_backup_counts_only_without_another():
    assert "spec.suspend is on" in review(CLOUDNATIVE, SUSPENDED)["no-base-backup"].summary
    assert review(CLOUDNATIVE, SUSPENDED, CLOUDNATIVE_BACKUP.replace("nightly", "weekly")) == {}
    assert "no-base-backup" not in review(
        CLOUDNATIVE, SUSPENDED, overlay=patch("/spec/suspend", "ScheduledBackup")
    )


def test_a_backup_that_names_no_cluster_is_pointed_at():
    item = review(CLOUDNATIVE, CLOUDNATIVE_BACKUP.replace("shop", "shpo"))["no-base-backup"]
    assert "db.yaml:30 names the cluster shpo" in item.correction


@pytest.mark.parametrize(
    ("source", "is_reported"),
    [
        (f"plugin: {{{PLUGIN}, parameters: {{barmanObjectName: store}}}}", True),
        (f"plugin: {{{PLUGIN}, parameters: {{barmanObjectName: store, serverName: old}}}}", False),
        (f"plugin: {{{PLUGIN}, parameters: {{barmanObjectName: other}}}}", False),
        ("barmanObjectStore: {destinationPath: 's3://backups/', serverName: shop}", True),
        ("barmanObjectStore: {destinationPath: 's3://backups/'}", False),
    ],
)
def test_a_restore_into_its_own_archive_is_a_warning_unless_the_check_is_skipped(source, is_reported):
    text = (
        WITH_PLUGIN
        + f"  bootstrap: {{recovery: {{source: old}}}}\n  externalClusters: [{{name: old, {source}}}]\n"
    )
    item = review(text, STORE).get("restore-into-archive")
    assert (item and item.severity) == ("warning" if is_reported else None)
    assert "restore-into-archive" not in review(
        annotated(text, "cnpg.io/skipEmptyWalArchiveCheck: enabled"), STORE
    )


@pytest.mark.parametrize(
    ("line", "is_reported"),
    [
        ("host all all all md5", True),
        ("local replication standby trust", True),
        ("host replication all all reject", True),
        ("host all,replication copier 10.0.0.0/8 md5", False),
        ("include more.conf", False),
        ("${RULE}", False),
    ],
)
def test_zalandos_pg_hba_needs_a_rule_for_replication(line, is_reported):
    assert ("hba-replaces-defaults" in review(f"{ZALANDO}    pg_hba: ['{line}']\n")) == is_reported


@pytest.mark.parametrize(
    ("statement", "severity"),
    [
        ("alter role app set synchronous_commit to local", "warning"),
        ("ALTER DATABASE app SET synchronous_commit = on", None),
        ("SET synchronous_commit = off", None),
    ],
)
def test_initial_sql_that_lowers_synchronous_commit_for_good_is_a_warning(statement, severity):
    text = CLOUDNATIVE + f"  bootstrap: {{initdb: {{postInitSQL: ['{statement}']}}}}\n"
    item = review(text).get("commit-skips-standby")
    assert (item and item.severity) == severity


def test_patroni_adjusts_the_timeouts_of_an_operator_too():
    item = review(ZALANDO + "    ttl: 25\n")["patroni-timing"]
    assert item.consequence == "It runs with loop_wait 5 instead."


def test_crunchy_replaces_the_archive_command_which_is_not_shown():
    item = review(CRUNCHY + f"      postgresql: {{parameters: {{archive_command: push {SECRET}}}}}\n")
    assert SECRET not in repr(item["operator-overrides"])


def test_perconas_switch_for_backups_is_named():
    text = CRUNCHY.replace("postgres-operator.crunchydata.com/v1beta1", "pgv2.percona.com/v2")
    text = text.replace("PostgresCluster", "PerconaPGCluster").replace(
        "  backups:\n", "  backups:\n    enabled: false\n"
    )
    assert review(text)["no-backup"].summary.startswith("spec.backups.enabled is off")


@pytest.mark.parametrize(
    ("annotation", "rule"),
    [
        ("""alpha.cnpg.io/livenessPinger: '{"enabled": false}'""", "primary-not-fenced"),
        ("alpha.cnpg.io/failoverQuorum: 'false'", "no-failover-quorum"),
    ],
)
def test_an_older_annotation_overrides_its_field(annotation, rule):
    assert rule not in review(CLOUDNATIVE)
    assert rule in review(annotated(CLOUDNATIVE, annotation))
