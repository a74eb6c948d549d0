"""``assess --kubernetes`` against a real API server without an operator: what it refuses, and what it plans."""

from __future__ import annotations

import pytest
from kubernetes.api import CONTEXT, resource
from program import outlast

from kubernetes import programs, volumes

CLUSTER = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: shop}\nspec:\n  instances: 3\n"
WIDE = ("node-drain", "node-lost", "kubelet-partition", "operator-down")


@pytest.fixture
def assess(api_server, operator_crds, monkeypatch, tmp_path):
    api_server.apply(volumes.storage_class())
    monkeypatch.chdir(tmp_path)
    for name, value in programs.environment(api_server.admin).items():
        monkeypatch.setenv(name, value)

    def run(*options, manifest=CLUSTER, context=CONTEXT):
        (tmp_path / "db.yaml").write_text(manifest)
        done = outlast("assess", "db.yaml", "--kubernetes", context, *options)
        assert not api_server.get("/api/v1/namespaces?labelSelector=outlast-scratch")["items"]
        return done

    return run


@pytest.fixture
def _workers(api_server):
    names = ("worker-1", "worker-2")
    api_server.apply(*(resource("v1", "Node", name) for name in names))
    yield
    for name in names:
        api_server.request("DELETE", f"/api/v1/nodes/{name}")


@pytest.mark.usefixtures("_workers")
def test_faults_beyond_the_namespace_are_planned_only_with_permission(assess):
    plan = assess("--dry-run", "--json").json
    assert [failure["name"] for failure in plan["failures"] if failure["name"] in WIDE] == []
    assert sum("--allow faults=" in item["reason"] for item in plan["excluded"]) == len(WIDE)
    plan = assess("--dry-run", "--json", "--allow", "faults=node_drain,operator_stop").json
    assert [failure["name"] for failure in plan["failures"] if failure["name"] in WIDE] == [
        "node-drain",
        "operator-down",
    ]


def test_the_only_node_is_never_drained_or_cut_off(assess):
    done = assess("--only", "node-lost", "--allow", "faults=node_partition")
    assert done.code == 64
    assert "at least two nodes" in done.err


@pytest.mark.parametrize(
    ("options", "changes", "message"),
    [
        ((), {"context": "prod"}, "the context does not exist"),
        ((), {"context": ""}, "must name a context"),
        (("--allow", "faults=all"), {}, "--allow faults=node_drain,"),
        (("--only", "pod-dlete"), {}, "pod-delete"),
        (("--set", "sync=on"), {}, "sync cannot be set with --kubernetes"),
        ((), {"manifest": CLUSTER.replace("3", "${COUNT}")}, "db.yaml:5"),
        ((), {"manifest": CLUSTER.replace("3", "{{ .Values.count }}")}, "helm template"),
        ((), {"manifest": "apiVersion: acid.zalan.do/v1\nkind: postgresql\n"}, "--review-only"),
        ((), {"manifest": ""}, "there is no Cluster"),
    ],
)
def test_bad_input_is_refused_before_a_namespace_is_made(assess, options, changes, message):
    done = assess(*options, **changes)
    assert done.code in (2, 64)
    assert message in done.err
    assert "Traceback" not in done.err


def test_a_context_that_runs_the_cluster_is_refused(assess, created):
    running = resource("postgresql.cnpg.io/v1", "Cluster", "shop", spec={"instances": 3})
    created("/apis/postgresql.cnpg.io/v1/namespaces/default/clusters", running)
    for metadata in ("shop", "shop, namespace: default"):
        done = assess(manifest=CLUSTER.replace("shop", metadata))
        assert done.code == 64
        assert "already runs the Cluster default/shop" in done.err
    assert assess("--dry-run", manifest=CLUSTER.replace("shop", "shop, namespace: sales")).code == 0


def deploy_operator(created, **container):
    labels = {"app.kubernetes.io/name": "cloudnative-pg"}
    template = {
        "metadata": {"labels": labels, "annotations": {"olm.targetNamespaces": "sales"}},
        "spec": {"containers": [{"name": "manager", "image": "operator:1.30.0", **container}]},
    }
    deployment = resource(
        "apps/v1", "Deployment", "cnpg", spec={"selector": {"matchLabels": labels}, "template": template}
    )
    deployment["metadata"]["labels"] = labels
    created("/apis/apps/v1/namespaces/default/deployments", deployment)


@pytest.mark.parametrize(
    "source",
    [
        {"value": "sales"},
        {"valueFrom": {"fieldRef": {"fieldPath": "metadata.annotations['olm.targetNamespaces']"}}},
    ],
)
def test_an_operator_that_would_not_watch_the_copy_is_refused(assess, created, source):
    deploy_operator(created, env=[{"name": "WATCH_NAMESPACE", **source}])
    done = assess()
    assert done.code == 64
    assert "default/cnpg watches only sales" in done.err


def test_the_operators_configuration_is_listed_and_its_secret_wins(assess, created):
    settings = {"INCLUDE_PLUGINS": "overridden", "STANDBY_TCP_USER_TIMEOUT": "5000"}
    created("/api/v1/namespaces/default/configmaps", resource("v1", "ConfigMap", "cnpg", data=settings))
    secret = resource("v1", "Secret", "cnpg", stringData={"INCLUDE_PLUGINS": "archiver, mirror"})
    created("/api/v1/namespaces/default/secrets", secret)
    deploy_operator(created, args=["--config-map-name=cnpg", "--secret-name", "cnpg"])
    printed = " ".join(assess("--dry-run").out.split())
    assert "INCLUDE_PLUGINS of the operator default/cnpg: the copy disables archiver, mirror" in printed
    assert "STANDBY_TCP_USER_TIMEOUT of the operator" in printed
