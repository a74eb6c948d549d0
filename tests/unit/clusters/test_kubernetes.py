"""Discovery in Kubernetes against a stand-in for kubectl, whose answers are written, not recorded."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from outlast.errors import OutlastError
from outlast.plugins.attached.discovery import discover

CRUNCHY = "postgres-operator.crunchydata.com"
PODS = {
    "cnpg-1": {"cnpg.io/cluster": "cnpg", "cnpg.io/podRole": "instance"},
    "cnpg-pooler": {"cnpg.io/cluster": "cnpg", "cnpg.io/podRole": "pooler"},
    "other-1": {"cnpg.io/cluster": "other", "cnpg.io/podRole": "instance"},
    "acid-1": {"cluster-name": "acid", "application": "spilo"},
    "acid-pooler": {"cluster-name": "acid", "application": "db-connection-pooler"},
    "hippo-1": {f"{CRUNCHY}/cluster": "hippo", f"{CRUNCHY}/data": "postgres"},
    "hippo-repo-host": {f"{CRUNCHY}/cluster": "hippo", f"{CRUNCHY}/data": "pgbackrest"},
}


@pytest.fixture(autouse=True)
def _kubectl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    items = [
        {"metadata": {"name": name, "labels": labels}, "status": {"podIP": "127.0.0.9"}}
        for name, labels in PODS.items()
    ]
    (tmp_path / "kubectl").write_text(
        '#!/bin/sh\ncase "$*" in\n"config current-context") echo staging;;\n'
        f"'--context=staging --namespace=db get pods --output=json') echo '{json.dumps({'items': items})}';;\n"
        "*) echo 'pods is forbidden' >&2; exit 1;;\nesac\n"
    )
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)


@pytest.mark.parametrize(
    ("cluster", "container"), [("cnpg", "postgres"), ("acid", "postgres"), ("hippo", "database")]
)
async def test_servers_are_told_from_other_pods(cluster: str, container: str) -> None:
    found = await discover([f"k8s://db/{cluster}"], None)
    via = f"kubectl --context=staging --namespace=db exec -i {cluster}-1 -c {container} --"
    assert [(node.name, node.host, " ".join(node.via)) for node in found.nodes] == [
        (f"{cluster}-1", "127.0.0.9", via)
    ]


@pytest.mark.parametrize(
    ("source", "words"),
    [("db/none", "no PostgreSQL pod"), ("prod/cnpg", "is forbidden"), ("--all", "NAMESPACE/CLUSTER")],
)
async def test_what_leads_to_no_cluster_says_why(source: str, words: str) -> None:
    with pytest.raises(OutlastError, match=words):
        await discover([f"k8s://{source}"], None)
