"""A three-node Kubernetes in namespaces and control groups of its own, with no route out."""

from __future__ import annotations

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from functools import cached_property
from pathlib import Path

from kubernetes import control_plane, images
from kubernetes.api import Api, wait
from kubernetes.cgroups import Cgroup
from kubernetes.machine import Machine
from kubernetes.node import CONTROL_PLANE_ADDRESS, NUMBERS, Node, address_of, pods_of


class Cluster:
    """A handle that any process can make from the cluster's folder. `lifetime` creates and removes clusters."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.cgroup = Cgroup(tuple(map(Path, (folder / "cgroups").read_text().splitlines())))
        self.control_plane = self._machine("control-plane")
        self.api = Api(folder, f"https://{CONTROL_PLANE_ADDRESS}:6443", self.outside)

    @cached_property
    def nodes(self) -> dict[str, Node]:
        machines = {number: self._machine(f"node-{number}") for number in NUMBERS}
        return {one.name: Node(number, one, self.control_plane, self.api) for number, one in machines.items()}

    def start(self) -> None:
        self.cgroup.create()
        self.cgroup.delegate()
        self.control_plane.boot()
        self.control_plane.shell(
            "ip link add nodes address 02:00:00:00:01:00 type bridge\n"
            f"ip address add {CONTROL_PLANE_ADDRESS}/24 dev nodes\n"
            "ip link set nodes up"
        )
        control_plane.write_credentials(self.api)
        self.control_plane.spawn(control_plane.etcd(self.api))
        self.control_plane.spawn(control_plane.api_server(self.api))
        archive = self.folder / "images.tar"
        images.write_archive(archive)
        self._wait_for_api_server()
        self.control_plane.spawn(control_plane.controller_manager(self.api))
        self.control_plane.spawn(control_plane.scheduler(self.api))
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.start(archive), self.nodes.values()))
        archive.unlink()
        self.wait_for_nodes()

    def outside(self) -> AbstractContextManager[None]:
        """Enter the network of a user's laptop: the API server is reachable, pods and Services are not."""
        return self.control_plane.network()

    def set_direct_route(self, enabled: bool, services_via: str = "node-1") -> None:
        """Add or remove routes from outside to all pods, and through one node to all Services."""
        routes = {pods_of(number): number for number in NUMBERS}
        routes[control_plane.SERVICES] = self.nodes[services_via].number
        added = [f"ip route add {to} via {address_of(number)}" for to, number in routes.items() if enabled]
        self.control_plane.shell("\n".join(["ip route flush scope global", *added]))

    def kill_node(self, name: str) -> None:
        """End every process of a node at once. Its peers get no FIN and no RST."""
        if self.nodes[name].machine.is_running():
            self.control_plane.run("ip", "link", "set", name, "down")
        self.nodes[name].machine.kill()

    def start_node(self, name: str) -> None:
        """Boot a node unless it is running, without waiting until it is Ready."""
        if not self.nodes[name].machine.is_running():
            self.kill_node(name)  # removes what is left of a node that crashed
            self.nodes[name].start()

    def kill_api_server(self) -> None:
        for pid in self.control_plane.daemon_pids("kube-apiserver"):
            os.kill(pid, signal.SIGKILL)
        wait(lambda: not self.control_plane.daemon_pids("kube-apiserver"), "the API server to end")

    def start_api_server(self) -> None:
        """Start the API server unless it is running, and wait until it is ready."""
        if not self.control_plane.daemon_pids("kube-apiserver"):
            self.control_plane.spawn(control_plane.api_server(self.api))
        self._wait_for_api_server()

    def restore(self) -> None:
        """Start what was killed, uncordon all nodes and remove the direct route."""
        self.start_api_server()
        self.set_direct_route(False)
        for name in self.nodes:
            self.start_node(name)
            self.api.request("PATCH", f"/api/v1/nodes/{name}", {"spec": {"unschedulable": None}})
        self.wait_for_nodes()

    def wait_for_nodes(self) -> None:
        def ready() -> set[str]:
            return {
                node["metadata"]["name"]
                for node in self.api.get("/api/v1/nodes")["items"]
                for condition in node["status"].get("conditions", ())
                if (condition["type"], condition["status"]) == ("Ready", "True")
            }

        wait(lambda: ready() == set(self.nodes), f"three Ready nodes: see {self.folder}/node-*/kubelet.log")

    def _wait_for_api_server(self) -> None:
        wait(lambda: self.api.get("/readyz"), f"the API server: see the logs in {self.control_plane.folder}")

    def _machine(self, name: str) -> Machine:
        return Machine(name, self.cgroup.child(name), self.folder / name)
