"""The copy of a manifest keeps what decides a failover, and nothing that leads to production."""

import json
from pathlib import Path

import pytest

import kubernetes
from outlast._internal.assess.kubernetes.isolation import isolated
from outlast._internal.assess.kubernetes.manifest import UserManifest
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError

PRODUCTION = Path(kubernetes.__file__).with_name("manifests") / "production.yaml"
CLASSES = {"": True, "standard": True, "static": False}
HEAD = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: shop}\nspec:\n  instances: 3\n"


def manifest_of(text, chosen=None):
    return UserManifest([Source("db.yaml", text)], chosen)


def copy_of(text, classes=CLASSES):
    copy = isolated(manifest_of(text), classes)
    return next(found["spec"] for found in copy.resources if found["kind"] == "Cluster"), copy.differences


def test_nothing_in_the_copy_names_production():
    copy = isolated(UserManifest.read([str(PRODUCTION)], None), CLASSES)
    assert [found["kind"] for found in copy.resources] == ["ConfigMap", "Cluster", "Pooler"]
    assert "production" not in json.dumps(copy.resources)
    assert "LoadBalancer" not in json.dumps(copy.resources)
    assert "enablePodMonitor" not in json.dumps(copy.resources)


def test_the_copy_keeps_the_rest():
    config_map, cluster, pooler = isolated(UserManifest.read([str(PRODUCTION)], None), CLASSES).resources
    assert config_map["data"] == {"tables.sql": "CREATE TABLE orders (id int);"}
    assert cluster["metadata"]["annotations"] == {"cnpg.io/skipEmptyWalArchiveCheck": "enabled"}
    spec = cluster["spec"]
    assert (spec["instances"], spec["smartShutdownTimeout"]) == (3, 0)
    assert spec["postgresql"] == {
        "synchronous": {"method": "any", "number": 1},
        "parameters": {"max_connections": "50"},
        "pg_hba": ["host shop reporting all scram-sha-256"],
    }
    assert spec["env"] == [{"name": "TZ", "value": "UTC"}]
    assert spec["bootstrap"]["initdb"]["postInitSQL"] == ["CREATE ROLE reporting"]
    assert pooler["spec"]["pgbouncer"] == {"poolMode": "transaction"}
    assert pooler["spec"]["template"]["spec"] == {
        "containers": [{"name": "pgbouncer", "resources": {"requests": {"cpu": "10m"}}}]
    }


def test_each_removal_is_a_difference_with_its_line_and_without_its_value():
    lines = PRODUCTION.read_text().splitlines()
    differences = isolated(UserManifest.read([str(PRODUCTION)], None), CLASSES).differences
    by_setting = {difference.yours.split()[0]: difference for difference in differences}
    for setting in ("spec.backup", "spec.externalClusters", "spec.storage.pvcTemplate.volumeName"):
        assert lines[by_setting[setting].line - 1].strip().startswith(setting.rpartition(".")[2])
    assert {"kind: Job", "kind: Secret", "kind: Namespace"} <= {
        difference.yours for difference in differences
    }
    assert not any("production" in difference.yours + difference.lab for difference in differences)
    decisive = [difference.yours for difference in differences if difference.decisive]
    assert ["postInit" in setting for setting in decisive] == [True, True, True, False]
    assert decisive[-1].startswith("spec.template.spec.containers of the Pooler")


def test_a_default_manifest_is_copied_as_it_is():
    assert copy_of(HEAD + "  storage: {size: 1Gi}\n") == ({"instances": 3, "storage": {"size": "1Gi"}}, ())


def test_a_key_of_a_newer_operator_is_left_out_and_rules_out_a_pass():
    spec, (difference,) = copy_of(HEAD + "  mirror: {to: elsewhere}\n")
    assert "mirror" not in spec
    assert (difference.line, difference.decisive) == (6, True)


@pytest.mark.parametrize("method", ["recovery", "pg_basebackup"])
def test_a_restored_or_cloned_cluster_starts_empty_with_its_own_names(method):
    spec, _ = copy_of(
        HEAD + f"  bootstrap:\n    {method}: {{source: origin, database: shop, owner: clerk}}\n"
    )
    assert spec["bootstrap"] == {"initdb": {"database": "shop", "owner": "clerk"}}


@pytest.mark.parametrize(
    ("stated", "kept"), [("standard", True), ("static", False), ("absent", False), ("''", False)]
)
def test_only_a_storage_class_that_creates_volumes_is_kept(stated, kept):
    spec, _ = copy_of(HEAD + f"  storage: {{size: 1Gi, storageClass: {stated}}}\n")
    assert ("storageClass" in spec["storage"]) is kept


@pytest.mark.parametrize("classes", [{}, {"": False, "static": False}])
def test_a_copy_that_could_only_bind_existing_volumes_is_refused(classes):
    with pytest.raises(ConfigError, match="no default storage class that creates them"):
        copy_of(HEAD + "  storage: {size: 1Gi}\n", classes)


@pytest.mark.parametrize("replica", ["{enabled: true, source: eu}", "{primary: eu, source: eu}"])
def test_a_replica_cluster_is_refused(replica):
    with pytest.raises(ConfigError, match="replica cluster"):
        copy_of(HEAD + f"  replica: {replica}\n")


def test_a_variable_is_refused_only_where_the_copy_would_use_it():
    copy_of(HEAD + "  backup: {barmanObjectStore: {destinationPath: 's3://${BUCKET}'}}\n")
    with pytest.raises(ConfigError, match=r"db.yaml:6.*\$\{SIZE\} has not been substituted"):
        copy_of(HEAD + "  storage: {size: '${SIZE}'}\n")


def test_one_of_several_clusters_must_be_chosen():
    text = HEAD + "---\n" + HEAD.replace("shop", "billing, namespace: finance")
    with pytest.raises(ConfigError, match="several") as refusal:
        _ = manifest_of(text).cluster
    assert refusal.value.hint.endswith("shop, finance/billing")
    assert manifest_of(text, "billing").cluster.name == manifest_of(text, "finance/billing").cluster.name


def test_a_base_and_its_patch_are_refused_instead_of_guessed():
    with pytest.raises(ConfigError, match="also defined"):
        _ = manifest_of(HEAD + "---\n" + HEAD).cluster


def test_a_cluster_without_a_name_is_refused():
    with pytest.raises(ConfigError, match=r"db.yaml:2.*has no name"):
        _ = manifest_of(HEAD.replace("name: shop", "name: ")).cluster


@pytest.mark.parametrize(("value", "is_decisive"), [("disabled", True), ("enabled", False)])
def test_a_copy_without_the_annotation_that_pauses_the_operator_cannot_pass(value, is_decisive):
    text = HEAD.replace("name: shop", f"name: shop, annotations: {{cnpg.io/reconciliationLoop: {value}}}")
    _, (difference,) = copy_of(text)
    assert difference.decisive is is_decisive


@pytest.mark.parametrize(
    "stated", ["", "  affinity:\n    tolerations:\n      - key: dedicated\n        operator: Exists\n"]
)
def test_a_toleration_becomes_a_patch_that_keeps_the_others(stated):
    manifest, path = manifest_of(HEAD + stated), ("spec", "affinity", "tolerations")
    wanted = [
        *(manifest.cluster.get(*path) or ()),
        {"key": "node.kubernetes.io/unreachable", "operator": "Exists"},
    ]
    fixed = manifest.with_values(manifest.edits_for(path, wanted))
    (change,) = manifest.patch_to(fixed)
    assert fixed.cluster.get(*path) == wanted
    assert "node.kubernetes.io/unreachable" in change.diff
    assert "dedicated" not in change.diff


def test_a_copy_without_the_external_synchronous_standby_cannot_pass():
    synchronous = "{method: first, number: 1, standbyNamesPre: [remote]}"
    spec, (difference,) = copy_of(HEAD + f"  postgresql: {{synchronous: {synchronous}}}\n")
    assert spec["postgresql"]["synchronous"]["standbyNamesPre"] == ["remote"]
    assert difference.decisive


def test_a_pooler_of_no_cluster_is_found():
    pooler = "---\napiVersion: postgresql.cnpg.io/v1\nkind: Pooler\nmetadata: {name: %s}\nspec: {cluster: {name: %s}}\n"
    manifest = manifest_of(HEAD + pooler % ("ours", "shop") + pooler % ("stray", "shops"))
    assert [found.name for found in manifest.stray_poolers] == ["stray"]


POOLER = "---\napiVersion: postgresql.cnpg.io/v1\nkind: Pooler\nmetadata: {name: p}\nspec:\n  cluster: {name: shop}\n"
SQL = "  bootstrap: {initdb: {postInitSQL: [%s]}}"
POLICY = "---\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: rules}\n"
BUDGET = "---\napiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {name: never}\n"


@pytest.mark.parametrize(
    ("more", "is_decisive"),
    [
        ("  bootstrap: {initdb: {import: {type: microservice}}}", False),
        ("  bootstrap: {initdb: {import: {postImportApplicationSQL: [SELECT 1]}}}", True),
        ("  bootstrap: {initdb: {postInitSQL: [ALTER ROLE batch SET synchronous_commit = off]}}", True),
        ("  bootstrap: {initdb: {postInitSQL: [ALTER ROLE app SET synchronous_commit = off]}}", False),
        (POOLER + "  template: {spec: {initContainers: [{name: wait}]}}", True),
        (POOLER + "  template: {spec: {containers: [{name: tunnel}]}}", True),
        (POOLER + "  template: {spec: {containers: [{name: pgbouncer, lifecycle: {preStop: {}}}]}}", True),
        (POOLER + "  template: {spec: {containers: [{name: pgbouncer, env: [{name: A}]}]}}", False),
        (POLICY + "spec: {podSelector: {}}", True),
        (POLICY + "spec: {podSelector: {matchLabels: {cnpg.io/podRole: instance}}}", True),
        (POLICY + "spec: {podSelector: {matchLabels: {cnpg.io/cluster: billing}}}", False),
        (POLICY + "spec: {podSelector: {matchLabels: {app: web}}}", False),
        (SQL % "ALTER ROLE app IN DATABASE orders SET synchronous_commit = local", True),
        (SQL % "ALTER DATABASE app SET synchronous_commit = local", False),
        (SQL % 'ALTER USER batch SET "synchronous_commit" TO off', True),
        (SQL % "ALTER FUNCTION pay SET synchronous_commit = off", True),
        (POOLER + POOLER.replace("name: p}", "name: q}"), True),
        (POLICY.replace("kind: ", "kind: Global") + "spec: {selector: all()}", True),
        (BUDGET + "spec: {selector: {matchExpressions: [{key: app, operator: In, values: [web]}]}}", False),
        (BUDGET + "spec: {selector: {matchLabels: {cnpg.io/cluster: shop}}}", True),
    ],
)
def test_what_the_copy_lacks_is_decisive_if_it_could_change_a_result(more, is_decisive):
    _, differences = copy_of(f"{HEAD}{more}\n")
    assert any(difference.decisive for difference in differences) is is_decisive
