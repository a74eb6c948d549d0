"""One real API server on loopback for the session. It has no nodes and no controllers."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator

import pytest
from kubernetes.api import Api, Resource, resource
from kubernetes.operator_objects import Objects, install_crds
from skips import require

from kubernetes import loopback, programs

_NUMBERS = itertools.count()


@pytest.fixture(scope="session")
def api_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Api]:
    require(programs.lack_for_api_server())
    with loopback.api_server(tmp_path_factory.mktemp("api-server")) as api:
        yield api


@pytest.fixture
def namespace(api_server: Api, monkeypatch: pytest.MonkeyPatch) -> str:
    """A new namespace. KUBECONFIG names a user of the same name, who has only the role `edit` there."""
    name = f"test-{next(_NUMBERS)}"
    api_server.request("POST", "/api/v1/namespaces", resource("v1", "Namespace", name))
    for variable, value in programs.environment(api_server.add_user(name, name)).items():
        monkeypatch.setenv(variable, value)
    return name


@pytest.fixture(scope="session")
def operator_crds(api_server: Api) -> None:
    install_crds(api_server)


@pytest.fixture
def objects(api_server: Api, namespace: str, operator_crds: None) -> Objects:
    """Creates the objects of operators in the namespace."""
    return Objects(api_server, namespace)


@pytest.fixture
def created(api_server: Api) -> Iterator[Callable[[str, Resource], Resource]]:
    """Creates an object in a collection, and deletes it afterwards. This is for objects that other tests would see."""
    paths = []

    def create(collection: str, document: Resource) -> Resource:
        stored = api_server.request("POST", collection, document)
        paths.append(f"{collection}/{document['metadata']['name']}")
        return stored

    yield create
    for path in paths:
        api_server.request("PATCH", path, {"metadata": {"finalizers": None}})  # no controller removes them
        api_server.request("DELETE", path)
