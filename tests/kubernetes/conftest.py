"""One real three-node Kubernetes with Patroni for the session. `make test-kubernetes` runs these tests."""

from __future__ import annotations

import fcntl
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from kubernetes.cluster import Cluster
from kubernetes.database import EDITOR, Database
from skips import cannot

from kubernetes import cloudnative, host, lifetime, programs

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


@pytest.fixture(scope="session")
def cloudnative_cluster(request: pytest.FixtureRequest) -> Cluster:
    """The session's cluster with the provided CloudNativePG. Without one, the test is skipped before any start."""
    cannot(cloudnative.lack())
    cluster = request.getfixturevalue("kubernetes_cluster")
    cloudnative.install(cluster)
    return cluster


@pytest.fixture
def _one_at_a_time() -> Iterator[None]:
    """Wait for tests on other clusters of this machine: two drills at once overload two cores, and are `invalid`."""
    with Path(tempfile.gettempdir(), "outlast-kubernetes-tests.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@pytest.fixture
def database(
    kubernetes_cluster: Cluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, _one_at_a_time: None
) -> Iterator[Database]:
    """Healthy, asynchronous Patroni, seen from outside the pod network by a user with only the role `edit`.

    The test itself runs in that network, so `program.outlast(...)` and `kubectl` need no prefix.
    """
    monkeypatch.chdir(tmp_path)  # attach writes its file there
    database = Database(kubernetes_cluster)
    kubernetes_cluster.restore()
    database.restore()
    for name, value in programs.environment(database.api.kubeconfig(EDITOR)).items():
        monkeypatch.setenv(name, value)
    with kubernetes_cluster.outside():
        yield database


@pytest.fixture
def cloudnative_admin(
    cloudnative_cluster: Cluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, _one_at_a_time: None
) -> Iterator[Cluster]:
    """A running CloudNativePG, seen from outside the pod network by the administrator."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    cloudnative_cluster.restore()
    cloudnative.wait_until_ready(cloudnative_cluster)
    for name, value in programs.environment(cloudnative_cluster.api.admin).items():
        monkeypatch.setenv(name, value)
    with cloudnative_cluster.outside():
        yield cloudnative_cluster
