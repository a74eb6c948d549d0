"""The test cluster is cut off as a real one is from a laptop, and it leaves the host as it was."""

from __future__ import annotations

import errno
import os
import signal
import socket
import subprocess
from pathlib import Path

import pytest
from kubernetes.api import wait
from kubernetes.database import Database
from residue import traces

from kubernetes import host, lifetime
from outlast._internal.base.timeout_scaling import scaled


def test_pods_and_services_are_reached_only_by_the_direct_route(database: Database) -> None:
    service = database.api.get(f"{database.path}/services/{database.name}")["spec"]["clusterIP"]
    addresses = [service, *(pod["status"]["podIP"] for pod in database.pods().values())]
    for address in addresses:
        with pytest.raises(OSError) as refused:
            socket.create_connection((address, 5432), scaled(5))
        assert refused.value.errno == errno.ENETUNREACH
    database.cluster.set_direct_route(True)
    for address in addresses:
        socket.create_connection((address, 5432), scaled(5)).close()


def test_no_machine_has_a_route_out(database: Database) -> None:
    cluster = database.cluster
    for machine in (cluster.control_plane, *(node.machine for node in cluster.nodes.values())):
        destinations = [line.split()[0] for line in machine.run("ip", "route").splitlines()]
        assert destinations
        assert all(one.startswith(("10.200.0.", "10.244.")) for one in destinations), destinations


@pytest.mark.slow
def test_the_host_is_unchanged_after_the_owner_of_a_running_cluster_is_killed() -> None:
    name = f"killed-{os.getpid()}"
    before = host.snapshot(name)
    with subprocess.Popen([*lifetime.COMMAND, "start", name], stdout=subprocess.PIPE, text=True) as owner:
        try:
            assert owner.stdout is not None
            assert any("starting Patroni" in line for line in owner.stdout)
            cluster = lifetime.find(name)
            wait(lambda: any((cluster.folder / "volumes").glob("*/data/PG_VERSION")), "a running pod")
            pids = cluster.cgroup.pids()
        finally:
            owner.kill()
    wait(lambda: not cluster.folder.exists(), "the watcher to remove the cluster")
    wait(lambda: not any(Path(f"/proc/{pid}/ns/net").exists() for pid in pids), "its processes to end", 10)
    assert traces(cluster.folder) == []
    assert host.snapshot(name) == before


@pytest.mark.slow
def test_the_next_start_removes_a_cluster_whose_owner_and_watcher_were_killed() -> None:
    name = f"abandoned-{os.getpid()}"
    with subprocess.Popen([*lifetime.COMMAND, "start", name], stdout=subprocess.DEVNULL) as owner:
        try:
            wait((lifetime.HOME / name / "control-plane" / "etcd.log").exists, "the control plane")
            (watcher,) = traces(Path(f"{lifetime.COMMAND[-1]} watch {name}"))
            os.kill(int(watcher.split()[1].rstrip(":")), signal.SIGKILL)
        finally:
            owner.kill()
    abandoned = lifetime.find(name)
    assert abandoned.control_plane.is_running()
    with lifetime.owned(f"next-{os.getpid()}"):
        assert not abandoned.folder.exists()
        assert not any(folder.exists() for folder in abandoned.cgroup.folders)
    assert traces(abandoned.folder) == []
