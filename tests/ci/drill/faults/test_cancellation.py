"""A fault can be healed from the journal, at whichever await it is cancelled or Outlast is killed.

Each fault runs against an in-memory cluster that counts its awaits. It is interrupted at the first, then at the
second, and so on to the last. It is then healed from the journal alone, as another process would heal it.
"""

from __future__ import annotations

import asyncio
import itertools
import random
import shutil
from collections.abc import Awaitable, Callable, Coroutine
from pathlib import Path
from typing import Any, cast

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Fault, Mechanism, with_defaults
from outlast._internal.drill.faults.disk import disk_full
from outlast._internal.drill.faults.registry import faults
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.hosts.certificates import HOST_PEM, POSTGRES_PEM, Authority
from outlast._internal.places.as_written.running.faults import RunCommand
from outlast._internal.places.as_written.running.service_faults import HostShutdown, ServiceStop
from outlast._internal.places.kubernetes.faults.base import KubernetesFault
from outlast._internal.testing.simulated_cluster import BALLAST, SimulatedCluster, Steps

STEPS_MAX = 500
# A user's command has nothing to undo.
# The faults of units need sealed hosts: test_services.py.
# An upgrade is not undone; test_upgrades.py cuts a real one short.
# The faults in Kubernetes need its API server: kubernetes/test_killed.py and test_cloudnative_assess.py.
UNDONE = [
    fault
    for fault in faults()
    if fault.mechanism is not Mechanism.UPGRADE
    and not isinstance(fault, KubernetesFault | RunCommand | HostShutdown | ServiceStop)
]
every_fault = pytest.mark.parametrize("fault", UNDONE, ids=lambda fault: fault.name)
Work = Callable[[Any], Coroutine[Any, Any, Any]]


class Killed(BaseException):
    """Simulates the death of Outlast: none of its work continues."""


@pytest.fixture(scope="module")
def spec() -> ClusterSpec:
    return load_cluster("patroni", ["profile=fast", "dcs=3", "sync=on", "disks=on", "clocks=on", "backup=on"])


def give_certificates(cluster: SimulatedCluster) -> None:
    Authority(()).save(cluster.folder)
    for host in cluster.hosts.values():
        shutil.copytree(cluster.folder / "tls", host.folder / "tls")
        shutil.copy(host.folder / HOST_PEM, host.folder / POSTGRES_PEM)
        (host.folder / "data/PG_VERSION").touch()


@pytest.fixture
def make_cluster(
    fault: Fault, spec: ClusterSpec, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Callable[[], SimulatedCluster]:
    """Return a factory for clusters in which every wait is a step, including sleeps and calls in other threads."""
    numbers = itertools.count()
    current: list[Steps] = []

    async def sleep(_delay_s: float) -> None:
        await current[-1].step()

    async def to_thread(work: Callable[..., Any], *words: Any) -> Any:
        await current[-1].step()
        result = work(*words)
        await current[-1].step()
        return result

    async def backups(_cluster: Any) -> tuple[tuple[()], None]:
        await current[-1].step()
        return (), None

    async def step(*_words: Any) -> None:
        await current[-1].step()

    monkeypatch.setattr(asyncio, "sleep", sleep)
    monkeypatch.setattr(asyncio, "to_thread", to_thread)
    monkeypatch.setattr(disk_full, "_fill", lambda folder, _left: (folder / BALLAST).touch())
    monkeypatch.setattr("outlast._internal.postgres.backups.backups.backups", backups)
    monkeypatch.setattr("outlast._internal.postgres.backups.backups.back_up", step)
    monkeypatch.setattr("outlast._internal.postgres.backups.backups.archive_all", step)

    def make() -> SimulatedCluster:
        cluster = SimulatedCluster(spec, tmp_path / str(next(numbers)))
        if fault.mechanism is Mechanism.CERTIFICATE:
            give_certificates(cluster)
        current.append(cluster.steps)
        return cluster

    return make


async def inject(fault: Fault, cluster: Any) -> journal.Entry:
    targets = await resolve(fault.on, cluster, random.Random(7))
    return await journal.inject(fault, cluster, targets, with_defaults(fault, {}), random.Random(7))


async def cut_short(cluster: SimulatedCluster, work: Awaitable[Any], at: Callable[[int, Any], None]) -> Any:
    """Do work, and call ``at`` with the number of each step and the task. Returns the task, done."""
    task = asyncio.ensure_future(work)
    cluster.steps.count = 0
    cluster.steps.at = lambda number: at(number, task)
    await asyncio.wait([task])
    left = asyncio.all_tasks() - {asyncio.current_task()}
    for other in left:  # what ran beside it
        other.cancel()
    await asyncio.gather(*left, return_exceptions=True)
    cluster.steps.at = None
    return task


async def cancelled_at(cluster: SimulatedCluster, work: Awaitable[Any], places: set[int]) -> bool:
    """Cancel the work at the given steps, and return whether it reached them."""

    def at(number: int, task: Any) -> None:
        if number in places:
            task.cancel()

    task = await cut_short(cluster, work, at)
    if not task.cancelled():
        task.result()
    return bool(task.cancelled())


async def killed_at(cluster: SimulatedCluster, work: Awaitable[Any], place: int) -> bool:
    """Simulate Outlast's death at a step of the work, and return whether it reached that step."""

    def at(number: int, _task: Any) -> None:
        if number >= place:
            raise Killed

    task = await cut_short(cluster, work, at)
    error = task.exception()
    if error is not None and not isinstance(error, Killed):
        raise error
    return error is not None


async def heal_as_another_process(cluster: Any) -> None:
    _healed, failed = await journal.heal_all(cluster)
    assert failed == []
    assert journal.entries(cast(Lab, cluster.lab)) == ()


async def at_every_step(
    make_cluster: Callable[[], SimulatedCluster], cut: Callable[[SimulatedCluster, int], Awaitable[bool]]
) -> int:
    """Interrupt the work at each of its steps in turn, and return the number of steps.

    After each interruption, another process heals, and no fault may remain in force.
    """
    for place in range(1, STEPS_MAX):
        cluster = make_cluster()
        before = await cluster.in_force()
        was_cut = await cut(cluster, place)
        await heal_as_another_process(cluster)
        assert await cluster.in_force() == before, f"cut short at its await {place}"
        if not was_cut:
            return place - 1
    raise AssertionError(f"more than {STEPS_MAX} awaits")


@every_fault
async def test_a_fault_cancelled_at_any_await_heals_itself_and_leaves_no_entry(
    fault: Fault, make_cluster: Callable[[], SimulatedCluster]
) -> None:
    async def cut(cluster: SimulatedCluster, place: int) -> bool:
        was_cut = await cancelled_at(cluster, inject(fault, cluster), {place})
        if was_cut:
            assert journal.entries(cast(Lab, cluster.lab)) == ()
        return was_cut

    assert await at_every_step(make_cluster, cut) > 0


@every_fault
async def test_a_fault_killed_at_any_await_is_healed_from_its_journal(
    fault: Fault, make_cluster: Callable[[], SimulatedCluster]
) -> None:
    async def cut(cluster: SimulatedCluster, place: int) -> bool:
        return await killed_at(cluster, inject(fault, cluster), place)

    assert await at_every_step(make_cluster, cut) > 0


@every_fault
async def test_a_fault_cancelled_again_while_healing_stays_in_the_journal(
    fault: Fault, make_cluster: Callable[[], SimulatedCluster]
) -> None:
    async def cut(cluster: SimulatedCluster, place: int) -> bool:
        return await cancelled_at(cluster, inject(fault, cluster), {place, place + 2})

    await at_every_step(make_cluster, cut)


@every_fault
async def test_an_interrupted_healing_can_be_repeated(
    fault: Fault, make_cluster: Callable[[], SimulatedCluster]
) -> None:
    async def cut(cluster: SimulatedCluster, place: int) -> bool:
        entry = await inject(fault, cluster)
        world: Any = cluster
        return await killed_at(cluster, journal.heal(fault, world, entry.injection), place)

    await at_every_step(make_cluster, cut)
