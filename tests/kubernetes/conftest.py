"""One real three-node Kubernetes with Patroni for the session. `make test-kubernetes` runs these tests."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest
from kubernetes.cluster import Cluster
from kubernetes.database import EDITOR, Database

from kubernetes import host, lifetime, programs

REUSE = "OUTLAST_TEST_CLUSTER"
"""Names a running cluster to use, which saves the start."""


@pytest.fixture(scope="session", autouse=True)
def _prerequisites() -> None:
    if lack := programs.lack_for_nodes():
        pytest.exit(lack, returncode=2)


@pytest.fixture(scope="session")
def kubernetes_cluster() -> Iterator[Cluster]:
    if name := os.environ.get(REUSE):
        yield lifetime.find(name)
        return
    name = f"tests-{os.getpid()}"
    before = host.snapshot(name)
    with lifetime.owned(name) as cluster:
        cluster.start()
        Database(cluster).deploy()
        yield cluster
    assert host.snapshot(name) == before


@pytest.fixture
def database(kubernetes_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Database]:
    """Healthy, asynchronous Patroni, seen from outside the pod network by a user with only the role `edit`.

    The test itself runs in that network, so `program.outlast(...)` and `kubectl` need no prefix.
    """
    database = Database(kubernetes_cluster)
    kubernetes_cluster.restore()
    database.restore()
    for name, value in programs.environment(database.api.kubeconfig(EDITOR)).items():
        monkeypatch.setenv(name, value)
    with kubernetes_cluster.outside():
        yield database
