"""One Patroni cluster with three DCS members and a light load, for all tests of this directory.

It runs in namespaces, unless a test is parametrised with a ``runtime``.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

import pytest
from daemon import need_daemon
from labs import ODD_FOLDER, SharedLab, lab_up

from outlast._internal.base.config import ClientsSpec, ClusterSpec, WorkloadSpec, load_cluster
from outlast._internal.drill.run.load import Load
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts import runtimes
from outlast._internal.lab.hosts.base import Ability
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.lab.interfaces.base import Cluster

LIGHT = WorkloadSpec(name="append", clients=ClientsSpec(follow=3), rate_per_s=60.0)


@pytest.fixture(scope="session")
def _session_state(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("faults") / ODD_FOLDER


@pytest.fixture(autouse=True)
def _own_state_folder(_session_state: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The tests in this directory share a state directory, because they share a lab."""
    monkeypatch.setenv("OUTLAST_STATE", str(_session_state))


@pytest.fixture
def runtime() -> str:
    """The runtime of the cluster's hosts."""
    return runtimes.NETNS


def _spec(runtime: str) -> ClusterSpec:
    lacks = runtimes.runtime(runtime).lacks
    own = {"disks": Ability.DISK, "clocks": Ability.CLOCK}
    has = [f"{key}={'off' if lacks(ability) else 'on'}" for key, ability in own.items()]
    return load_cluster("patroni", ["profile=fast", "dcs=3", f"runtime={runtime}", *has])


async def _load(cluster: Cluster) -> None:
    """Start a load, because some faults act on clients. It ends with its lab."""
    await Load(cluster, new_run_folder("background") / "ops", seed=1).start((LIGHT,))


def _lab_up(state: Path, runtime: str) -> AbstractContextManager[str]:
    return lab_up(state, f"faults-{runtime}", _spec(runtime), _load)


@pytest.fixture(scope="session")
def _lab(_session_state: Path) -> Iterator[SharedLab]:
    lab = SharedLab(partial(_lab_up, _session_state, runtimes.NETNS))
    yield lab
    lab.close()


@pytest.fixture(scope="module")
def _containers(_session_state: Path) -> Iterator[SharedLab]:
    """Keep the lab for one module only, because two labs on one daemon would need different names."""
    lab = SharedLab(partial(_lab_up, _session_state, runtimes.DOCKER))
    yield lab
    lab.close()


@pytest.fixture
def cluster(
    _lab: SharedLab, _containers: SharedLab, runtime: str, request: pytest.FixtureRequest
) -> Iterator[Cluster]:
    """The running cluster. Each test must leave it healthy."""
    if runtime == runtimes.DOCKER:
        need_daemon()
    with (_containers if runtime == runtimes.DOCKER else _lab).for_test(request.session) as name:
        yield lookup.attach(name)
