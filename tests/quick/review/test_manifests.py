"""The review of operators' manifests: what it reads, what it cannot know, and what it prints."""

import io
import json
from pathlib import Path

import pytest
import yaml
from program import outlast_in_process
from sound_clusters import (
    CLOUDNATIVE,
    CLOUDNATIVE_BACKUP,
    CLOUDNATIVE_POOLER,
    CRUNCHY,
    SECRET,
    ZALANDO,
    ZALANDO_OPERATOR,
    write_cluster,
)

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.manifests import resources_in, with_resource_values
from outlast._internal.review.files import review_clusters, review_files
from outlast._internal.review.files.manifests import review_manifest

DEFEATED = CLOUDNATIVE.replace("    parameters:\n", "    parameters:\n      synchronous_commit: local\n")
DEFAULT = CLOUDNATIVE[: CLOUDNATIVE.index("  smartShutdownTimeout")] + "  storage: {size: 50Gi}\n"
PERCONA = CRUNCHY.replace("postgres-operator.crunchydata.com/v1beta1", "pgv2.percona.com/v2").replace(
    "PostgresCluster", "PerconaPGCluster"
)
WITH_SECRET = CRUNCHY.replace("      repos:", "      configuration: [{secret: {name: s3}}]\n      repos:")
COMMIT = "/spec/postgresql/parameters/synchronous_commit"
MERGE_PATCH = """\
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: shop}
spec: {postgresql: {parameters: {synchronous_commit: "on"}}}
"""
JSON_PATCH = f"[{{op: remove, path: {COMMIT}}}]"
BASE = {
    "base/db.yaml": DEFEATED,
    "base/backup.yaml": CLOUDNATIVE_BACKUP,
    "base/kustomization.yaml": "resources: [db.yaml, backup.yaml]\n",
}
FLUX = "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nspec:\n  sourceRef: {name: git}\n"


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def found(files, *arguments, **options):
    """Return the severity of each rule that reports something."""
    write(files)
    return {item.rule: item.severity for item in review_clusters(arguments or ["."], **options).items}


def found_in(text, **options):
    return found({"db.yaml": text}, "db.yaml", **options)


def patches(patch, kind="Cluster", indent=""):
    return f"{indent}patches:\n{indent}- target: {{kind: {kind}}}\n{indent}  patch: '{patch}'\n"


@pytest.mark.parametrize("text", [CLOUDNATIVE, f"{ZALANDO}---\n{ZALANDO_OPERATOR}"])
def test_a_sound_cluster_has_no_finding(text):
    assert found_in(text) == {}


@pytest.mark.parametrize(
    ("text", "name", "reported", "advice"),
    [
        (CLOUDNATIVE, "log_lock_wait", ("unknown-parameter", "error"), "log_lock_waits"),
        (CLOUDNATIVE, "vendor_feature", ("unknown-parameter", "warning"), "a known one"),
        (f"{ZALANDO}---\n{ZALANDO_OPERATOR}", "log_lock_wait", ("misspelt-key", "warning"), "log_lock_waits"),
    ],
    ids=["typo", "vendor", "patroni-drops-it"],
)
def test_an_unknown_parameter_is_reported_at_its_line(text, name, reported, advice):
    added = f'    parameters:\n      {name}: "on"\n      pgaudit.log: all\n'
    write({"db.yaml": text.replace("    parameters:\n", added, 1)})
    (item,) = review_clusters(["db.yaml"]).items
    assert (item.rule, item.severity) == reported and advice in item.correction
    assert name in Path("db.yaml").read_text().splitlines()[item.line - 1]


def test_the_defaults_of_cloudnative_are_only_trade_offs():
    write({"db.yaml": DEFAULT})
    items = review_clusters(["db.yaml"]).items
    assert all(item.is_trade_off for item in items)
    assert {item.rule for item in items} == {
        *("operator-asynchronous", "spread-not-required", "smart-shutdown", "slots-unlimited", "no-backup")
    }


@pytest.mark.parametrize(
    "text",
    [
        DEFEATED,
        DEFAULT + "  maxSyncReplicas: 1\n  postgresql: {parameters: {synchronous_commit: 'off'}}\n",
        ZALANDO.replace("    parameters:\n", "    parameters:\n      synchronous_commit: local\n"),
        CRUNCHY + "      postgresql: {parameters: {synchronous_commit: off}}\n",
        CRUNCHY + "  config: {parameters: {synchronous_commit: local}}\n",
        PERCONA + "      postgresql: {parameters: {synchronous_commit: local}}\n",
    ],
)
def test_synchronous_commit_defeats_the_standby_under_every_operator(text):
    assert found_in(text)["commit-skips-standby"] == "error"


def test_crunchys_config_overrides_patronis_parameters():
    text = CRUNCHY + "      postgresql: {parameters: {fsync: off}}\n  config: {parameters: {fsync: 'on'}}\n"
    assert "fsync" not in found_in(text)


def test_a_replica_cluster_needs_neither_synchronous_commits_nor_backups():
    rules = found_in(DEFAULT + "  replica: {primary: other, source: other}\n")
    assert not rules.keys() & {"operator-asynchronous", "no-backup"}


def test_a_count_of_zero_is_asynchronous_only_with_quorum_commit():
    manifest = ZALANDO.replace("synchronous_mode_strict: true", "synchronous_node_count: 0")
    assert "operator-asynchronous" not in found_in(manifest)
    write({"db.yaml": manifest.replace("synchronous_mode: true", "synchronous_mode: quorum")})
    (item,) = [item for item in review_clusters(["db.yaml"]).items if item.rule == "operator-asynchronous"]
    assert "synchronous_node_count is 0" in item.summary
    assert "set it to 1" in item.correction


def test_zalandos_placement_is_unknown_without_the_operators_configuration():
    assert found_in(ZALANDO) == {"manifest-unknown": "note"}
    config_map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: op}\ndata: {pod_role_label: role}\n"
    assert found_in(f"{ZALANDO}---\n{config_map}") == {"instances-share-node": "warning"}


@pytest.mark.parametrize(
    ("text", "rto_s", "severity"),
    [
        (CLOUDNATIVE, 115, None),
        (CLOUDNATIVE, 110, "warning"),
        (CLOUDNATIVE + "  failoverDelay: 60\n", 60, "error"),
        (ZALANDO, 40, None),
        (ZALANDO, 30, "warning"),
        (ZALANDO + "    ttl: 90\n", 60, "error"),
        (CRUNCHY + "    leaderLeaseDurationSeconds: 90\n", 60, "error"),
        (CRUNCHY + "      ttl: 90\n", 60, None),
    ],
)
def test_a_failover_is_an_error_only_if_it_cannot_meet_the_rto(text, rto_s, severity):
    assert found_in(text, rto_s=rto_s).get("failover-exceeds-rto") == severity


def test_a_short_stop_delay_turns_the_smart_shutdown_off():
    assert "smart-shutdown" not in found_in(DEFAULT + "  stopDelay: 180\n")


@pytest.mark.parametrize(
    "overlay",
    [
        {"prod/kustomization.yaml": "resources: [../base]\n" + patches(JSON_PATCH)},
        {
            "prod/kustomization.yaml": "resources: [../base]\npatches: [{path: p.yaml}]",
            "prod/p.yaml": MERGE_PATCH,
        },
        {
            "prod/kustomization.yaml": "bases: [../base]\npatchesStrategicMerge: [p.yaml]",
            "prod/p.yaml": MERGE_PATCH,
        },
        {"prod/kustomization.yaml": "resources: [../base]\npatches: [{path: missing.yaml}]"},
        {"prod/kustomization.yaml": "resources: [../base]\ncomponents: ['https://example.com/part']"},
        {
            "prod/kustomization.yaml": "resources: [../base]\nreplacements:\n- targets:\n"
            "  - {select: {name: shop}, fieldPaths: [spec.postgresql.parameters.synchronous_commit]}"
        },
        {
            "prod/kustomization.yaml": "resources: [../base]\ncomponents: [../part]",
            "part/kustomization.yaml": "kind: Component\n" + patches(JSON_PATCH),
        },
        {"flux/all.yaml": FLUX + "  path: ./\n" + patches(JSON_PATCH, indent="  ")},
        {"flux/db.yaml": FLUX + "  path: ./base\n" + patches(JSON_PATCH, indent="  ")},
        {
            "argo/db.yaml": "apiVersion: argoproj.io/v1alpha1\nkind: Application\nspec:\n  source:\n    path: base\n"
            "    kustomize:\n" + patches(JSON_PATCH, indent="      ")
        },
    ],
)
def test_a_value_that_an_overlay_may_change_is_unknown(overlay):
    assert found(BASE | overlay) == {"manifest-unknown": "note"}


@pytest.mark.parametrize(
    "overlay",
    [
        "resources: [../base]\nnamespace: prod\nnameSuffix: -prod\n",
        "resources: [../base]\n" + patches("[{op: replace, path: /spec/storage/size, value: 1Ti}]"),
        "resources: [../base]\n" + patches(JSON_PATCH, kind="Deployment"),
        "resources: [../other]\n" + patches(JSON_PATCH),
    ],
)
def test_an_overlay_that_changes_something_else_hides_no_error(overlay):
    assert found(BASE | {"prod/kustomization.yaml": overlay})["commit-skips-standby"] == "error"


def test_a_setting_that_a_patch_may_add_is_not_reported_as_missing():
    added = patches("[{op: add, path: /spec/backup, value: {}}]")
    write({"db/db.yaml": DEFAULT, "db/kustomization.yaml": f"resources: [db.yaml]\n{added}"})
    items = {item.rule: item for item in review_clusters(["db/db.yaml"]).items}
    assert "no-backup" not in items
    assert "spec.backup" in items["manifest-unknown"].summary
    assert items["manifest-unknown"].correction.endswith(
        "kubectl kustomize ./db | outlast assess - --review-only"
    )


def test_a_patch_by_itself_has_no_error_and_lacks_nothing():
    patch = MERGE_PATCH.replace('synchronous_commit: "on"', "fsync: 'off'")
    assert found_in(patch) == {"fsync": "warning", "manifest-unknown": "note"}


@pytest.mark.parametrize(
    "value", ["${COUNT:=3}", "$(COUNT)", "{{ count }}", '"{{ count }}"', "<count>", "#{ n }#"]
)
def test_a_variable_makes_only_its_own_value_unknown(value):
    rules = found_in(DEFEATED.replace("instances: 3", f"instances: {value}"))
    assert rules == {"commit-skips-standby": "error", "manifest-unknown": "note"}


def test_an_unrendered_chart_gets_the_command_that_renders_it():
    template = CLOUDNATIVE.replace("instances: 3", "instances: {{ .Values.count }}")
    write({"chart/Chart.yaml": "apiVersion: v2\nname: db\n", "chart/templates/db.yaml": template})
    done = outlast_in_process("assess", "chart", "--review-only")
    assert done.code == 64
    assert done.err.endswith("helm template ./chart | outlast assess - --review-only\n")


def test_invalid_syntax_is_an_error_with_its_line():
    write({"db.yaml": CLOUDNATIVE.replace("instances: 3", "instances: 3: 1")})
    (item,) = review_clusters(["."]).items
    assert (item.rule, item.severity, item.line) == ("syntax", "error", 6)


def test_invalid_json_is_an_error_too():
    text = json.dumps(yaml.safe_load(CLOUDNATIVE), indent=2)
    assert found({"db.json": text[:-1]}) == {"syntax": "error"}


def test_the_value_of_a_fixed_parameter_is_not_shown():
    write({"db.yaml": DEFEATED.replace("synchronous_commit: local", f"archive_command: push --key {SECRET}")})
    (item,) = review_clusters(["db.yaml"]).items
    assert item.rule == "operator-rejects"
    assert SECRET not in repr(item)


@pytest.mark.parametrize(
    ("files", "severity"),
    [
        ({"a.yaml": CRUNCHY + "---\n" + CRUNCHY.replace("shop", "billing")}, "error"),
        ({"prod/db.yaml": CLOUDNATIVE, "test/db.yaml": CLOUDNATIVE}, "warning"),
        (
            {"a.yaml": "---\n".join(WITH_SECRET.replace("shop", name) for name in ("shop", "billing"))},
            "warning",
        ),
        (dict.fromkeys(("prod/db.yaml", "test/db.yaml"), CLOUDNATIVE.replace("backups", "${BUCKET}")), None),
        ({"db/db.yaml": CLOUDNATIVE, "db/recovery/db.yaml": CLOUDNATIVE}, None),
        ({"step-1.yaml": CLOUDNATIVE, "step-2.yaml": CLOUDNATIVE}, None),
        ({"a.yaml": CLOUDNATIVE + "---\n" + CLOUDNATIVE.replace("shop", "billing")}, None),
        (
            dict.fromkeys(
                ("prod/db.yaml", "test/db.yaml"), CLOUDNATIVE.replace("/'}", "/', endpointURL: 'http://s3'}")
            ),
            None,
        ),
    ],
)
def test_a_shared_archive_is_an_error_only_if_both_clusters_are_deployed(files, severity):
    assert found(files).get("archive-shared") == severity


def test_the_plugins_object_store_gives_the_place_of_the_archive():
    cluster = DEFAULT + (
        "  plugins:\n  - name: barman-cloud.cloudnative-pg.io\n"
        "    parameters: {barmanObjectName: store, serverName: main}\n"
    )
    store = (
        "apiVersion: barmancloud.cnpg.io/v1\nkind: ObjectStore\nmetadata: {name: store}\n"
        "spec: {configuration: {destinationPath: 's3://backups'}}\n"
    )
    assert (
        found_in("---\n".join([cluster, cluster.replace("shop", "billing"), store]))["archive-shared"]
        == "error"
    )


def test_a_scheduled_backup_with_a_variable_may_be_any_clusters():
    assert found({"db.yaml": CLOUDNATIVE}) == {"no-base-backup": "warning"}
    assert found({"backup.yaml": CLOUDNATIVE_BACKUP.replace("shop", "'${APP}'")}) == {}


def test_each_cluster_has_its_own_name_and_its_own_pooler():
    single = CLOUDNATIVE_POOLER.replace("instances: 2", "instances: 1")
    write({"prod/db.yaml": CLOUDNATIVE, "test/db.yaml": CLOUDNATIVE, "test/pooler.yaml": single})
    review = review_clusters(["."])
    assert [cluster.name for cluster in review.clusters] == ["prod/shop", "test/shop"]
    assert [item.cluster for item in review.items if item.rule == "single-pooler"] == ["test/shop"]
    assert "single-pooler" not in found({}, cluster="prod/shop")
    with pytest.raises(ConfigError) as raised:
        review_clusters(["."], cluster="billing")
    assert raised.value.hint == "choose from: prod/shop, test/shop"


def test_a_manifest_beside_patronis_files_does_not_fail_their_lab():
    write_cluster(Path("hosts-of-shop"), "patroni")
    assert found({"k8s/db.yaml": DEFEATED})["commit-skips-standby"] == "error"
    assert [item for item in review_files(["."]) if item.severity == "error"] == []


def test_a_comment_turns_a_finding_off():
    assert found_in(DEFEATED.replace("local", "local  # outlast: ignore commit-skips-standby")) == {}


@pytest.mark.parametrize("form", ["stream", "list"])
def test_standard_input_takes_a_rendered_chart(monkeypatch, form):
    definition = (
        "apiVersion: v1\nkind: CustomResourceDefinition\nspec:\n" + "  - a long description\n" * 50_000
    )
    embedded = "apiVersion: v1\nkind: ConfigMap\ndata:\n  postgresql.conf: |\n    shared_buffers = 1GB\n"
    documents = [DEFEATED, CLOUDNATIVE_BACKUP, embedded]
    text = "---\n".join([definition, *documents])
    if form == "list":
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": list(map(yaml.safe_load, documents))})
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    done = outlast_in_process("assess", "-", "--review-only", "--json", "--rto", "2m")
    (item,) = json.loads(done.out)["review"]
    assert (done.code, done.err, item["file"], item["rule"]) == (1, "", "-", "commit-skips-standby")
    assert "synchronous_commit" in text.splitlines()[item["line"] - 1]


def test_cloudnative_without_an_option_gets_the_review_and_the_next_step():
    write({"db.yaml": DEFEATED})
    done = outlast_in_process("assess", "db.yaml")
    assert done.code == 64
    assert done.err.index("[commit-skips-standby]") < done.err.index(
        "outlast assess db.yaml --kubernetes CONTEXT"
    )


def test_each_correction_removes_its_finding():
    text = DEFEATED.replace('"200"', "200").replace("Timeout: 0", "Timeout: 180")
    findings = review_manifest([Source("db.yaml", text)], "shop")
    assert [item.rule for item in findings] == ["commit-skips-standby", "manifest-type", "smart-shutdown"]
    values = {path: value for fix in findings.values() for path, value in fix.items()}
    corrected = with_resource_values(text, resources_in(Source("db.yaml", text))[0], values)
    assert review_manifest([Source("db.yaml", corrected)], "shop") == {}
