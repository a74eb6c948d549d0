"""The doctor's three results: OK, bad, and unseen (the check could not run)."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.cluster import ServiceSpec
from outlast._internal.lab.clusters import cluster_checks, machine_checks
from outlast._internal.lab.clusters.cluster_checks import examine
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis, is_well
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, Role
from outlast._internal.monitoring.doctor import dashboards
from outlast._internal.monitoring.services import with_monitoring
from outlast._internal.postgres import doctor


def node(name: str, role: Role, *, lsn: int | None = 1, state: str = "running") -> NodeView:
    return NodeView(name, role, "172.28.0.11", 5432, None, state, lsn is not None, lsn=lsn)


class _Servers:
    """A fake cluster whose servers respond only if ``answers`` is set."""

    def __init__(self, view: ClusterView, *, answers: bool = False) -> None:
        self.spec = load_cluster("streaming")
        self._view = view
        self._answers = answers

    async def view(self) -> ClusterView:
        return self._view

    async def connect(self, node: str, **_options: object) -> Any:
        if not self._answers:
            raise TimeoutError(f"{node} does not answer")
        return _Session()


class _Session:
    async def __aenter__(self) -> _Session:
        return self

    async def __aexit__(self, *_error: object) -> None: ...

    async def execute(self, _statement: object) -> _Session:
        return self

    async def fetchone(self) -> tuple[bool]:
        return (False,)


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor, "STALL_LOOK_S", 0.0)


async def states(cluster: _Servers, check: str) -> list[CheckState]:
    return [
        state for state, _said, _remedy in await doctor.EXAMINATIONS[check](cluster, await cluster.view())
    ]  # type: ignore[arg-type]


@pytest.mark.parametrize("check", ["replication", "same data"])
async def test_replication_and_data_checks_are_unseen_without_a_primary(check: str) -> None:
    view = ClusterView(False, None, (node("n1", Role.STANDBY), node("n2", Role.STANDBY)))
    assert await states(_Servers(view), check) == [CheckState.UNSEEN]


async def test_replication_is_unseen_if_a_standby_does_not_respond() -> None:
    view = ClusterView(False, "n1", (node("n1", Role.PRIMARY), node("n2", Role.STANDBY, lsn=None)))
    assert await states(_Servers(view), "replication") == [CheckState.UNSEEN]
    view = ClusterView(True, "n1", (node("n1", Role.PRIMARY), node("n2", Role.STANDBY)))
    assert await states(_Servers(view), "replication") == [CheckState.UNSEEN]


@pytest.mark.parametrize(
    ("state", "answer"),
    [("unknown", CheckState.UNSEEN), ("not known", CheckState.UNSEEN), ("stopped", CheckState.BAD)],
)
async def test_a_standby_in_an_unknown_state_is_unseen_and_a_stopped_one_is_bad(
    state: str, answer: CheckState
) -> None:
    view = ClusterView(True, "n1", (node("n1", Role.PRIMARY), node("n2", Role.STANDBY, state=state)))
    assert await states(_Servers(view, answers=True), "replication") == [answer]


async def test_a_check_that_crashes_does_not_count_as_healthy(monkeypatch: pytest.MonkeyPatch) -> None:
    async def fails(_cluster: object, _view: object) -> list[Any]:
        raise OSError("no route to host")

    monkeypatch.setattr(cluster_checks, "examinations", lambda _spec: {"archive": fails})
    (found,) = await examine(_Servers(ClusterView(True, None, ())))  # type: ignore[arg-type]
    assert (found.state, found.said) == (CheckState.UNSEEN, "the check could not run: no route to host")
    assert not is_well([found])
    assert is_well([Diagnosis("archive", CheckState.OK, "nothing is wrong")])


async def test_the_dashboard_check_fails_while_prometheus_is_off() -> None:
    service = ServiceSpec(name="prometheus", kind="prometheus")
    lab = SimpleNamespace(hosts={"prometheus": SimpleNamespace(is_on=False)})
    cluster: Any = SimpleNamespace(spec=SimpleNamespace(services=(service,)), lab=lab)
    ((state, said, remedy),) = await dashboards(cluster, ClusterView(True, None, ()))
    assert (state, remedy) == (CheckState.BAD, "outlast heal")
    assert "is powered off" in said


@pytest.mark.parametrize(
    ("system", "kernel", "state", "words"),
    [
        ("linux", "6.1.0-18-amd64", CheckState.OK, "Linux 6.1.0"),
        ("linux", "5.15.146.1-microsoft-standard-WSL2", CheckState.OK, "in WSL2"),
        ("linux", "4.4.0-19041-Microsoft", CheckState.BAD, "WSL1"),
        ("darwin", "23.4.0", CheckState.BAD, "macOS is not supported: labs require Linux"),
        ("win32", "10", CheckState.BAD, "Windows"),
    ],
)
def test_the_platform_check_tells_supported_from_unsupported_systems(
    system: str, kernel: str, state: CheckState, words: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.platform", system)
    monkeypatch.setattr("platform.release", lambda: kernel)
    (found,) = machine_checks.CHECKS[0]()
    assert (found.check, found.state) == ("platform", state)
    assert words in found.said
    assert state is CheckState.OK or found.remedy


@pytest.mark.parametrize(
    ("system", "absent"),
    [
        ("patroni", ()),
        ("streaming", ()),
        ("etcd", ("same data", "archive")),
        ("raftlog", ("same data", "archive")),
    ],
)
def test_a_system_gets_only_the_checks_that_apply_to_it(system, absent) -> None:
    rows = list(cluster_checks.examinations(with_monitoring(load_cluster(system))))
    assert rows == [row for row in cluster_checks.EXAMINATIONS if row not in absent]


def test_monitoring_adds_the_dashboard_check() -> None:
    assert cluster_checks.examinations(with_monitoring(load_cluster("etcd")))["dashboard empty"] is dashboards
