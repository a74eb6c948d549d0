"""Patroni in a StatefulSet on the test cluster: deploys it, reads its state and brings it back to health."""

from __future__ import annotations

import http.client
import json
import os
import secrets
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from string import Template
from typing import Any

import trustme
from ruamel.yaml import YAML

from kubernetes import images
from kubernetes.api import Api, Resource, resource, wait
from kubernetes.cluster import Cluster

REPLICAS = 3
EDITOR = "editor"
DYNAMIC_CONFIGURATION = {
    "ttl": 20,
    "loop_wait": 2,
    "retry_timeout": 8,
    "synchronous_mode": False,
    "postgresql": {"use_pg_rewind": True, "parameters": {"wal_keep_size": "256MB"}},
}


@dataclass(frozen=True)
class Database:
    """Three Patroni pods, one on each node, whose volumes outlive them."""

    cluster: Cluster
    namespace: str = "db"
    name: str = "orders"

    @property
    def api(self) -> Api:
        return self.cluster.api

    @property
    def url(self) -> str:
        return f"k8s://{self.namespace}/{self.name}"

    @property
    def path(self) -> str:
        """The namespace in the REST API."""
        return f"/api/v1/namespaces/{self.namespace}"

    def deploy(self, image: str = images.PATRONI, synchronous: bool = False) -> None:
        configuration = json.dumps(DYNAMIC_CONFIGURATION | {"synchronous_mode": synchronous})
        text = Template(Path(__file__).with_name("patroni.yaml").read_text()).substitute(
            name=self.name, namespace=self.namespace, image=image, dynamic_configuration=configuration
        )
        self.api.apply(
            resource("v1", "Namespace", self.namespace),
            *self._secrets(),
            *map(self._volume, range(REPLICAS)),
            *YAML(typ="safe", pure=True).load_all(text),
        )
        self.api.add_user(EDITOR, self.namespace)
        self.wait_until_healthy()

    def pods(self) -> dict[str, Resource]:
        selector = f"application%3Dpatroni,cluster-name%3D{self.name}"
        listed = self.api.get(f"{self.path}/pods?labelSelector={selector}")["items"]
        return {pod["metadata"]["name"]: pod for pod in listed}

    def primary(self) -> str | None:
        """Return the pod that holds the leader lock."""
        return self._annotations(self.name).get("leader")

    def node_of(self, pod: str) -> str:
        return self.pods()[pod]["spec"]["nodeName"]

    def sql(self, statement: str, pod: str | None = None) -> str:
        """Run a statement as the superuser, by default on the primary, and return the bare result."""
        target = ["--namespace", self.namespace, pod or str(self.primary()), "--container", "postgres"]
        return self.api.kubectl("exec", *target, "--", "psql", "-XAtc", statement).strip()

    def set_synchronous(self, enabled: bool) -> None:
        """Switch Patroni's synchronous mode and wait until it is in effect."""
        self._configure(self._configuration() | {"synchronous_mode": enabled})
        self.wait_until_healthy()

    def set_image(self, image: str) -> None:
        """Replace all pods that do not run this image."""
        outdated = [
            name for name, pod in self.pods().items() if pod["spec"]["containers"][0]["image"] != image
        ]
        if outdated:
            where = ["--namespace", self.namespace]
            self.api.kubectl("set", "image", *where, f"statefulset/{self.name}", f"postgres={image}")
            self.api.kubectl("delete", "pods", *where, *outdated)
        self.wait_until_healthy()

    def restore(self) -> None:
        """Return to the deployed configuration and image, and wait until the database is healthy."""
        self._configure(DYNAMIC_CONFIGURATION)
        self.set_image(images.PATRONI)

    def wait_until_healthy(self) -> None:
        try:
            wait(lambda: not self.problem(), "a healthy Patroni cluster", 180)
        except AssertionError as error:
            raise AssertionError(f"{self.url} is not healthy: {self.problem()}") from error

    def problem(self) -> str | None:
        """Return why the database is not healthy, or None. The primary itself is asked about its standbys."""
        pods = self.pods()
        ready = [name for name, pod in pods.items() if _is_ready(pod)]
        if len(ready) != REPLICAS:
            return f"only these pods are ready: {ready}"
        if (primary := self.primary()) not in pods:
            return "there is no leader"
        standbys = self._status(pods[primary]).get("replication", [])
        states = sorted(standby["sync_state"] for standby in standbys if standby["state"] == "streaming")
        synchronous = self._configuration().get("synchronous_mode")
        if states != ["async", "sync" if synchronous else "async"]:
            return f"the standbys of {primary} are {standbys}"
        if synchronous and not self._annotations(f"{self.name}-sync").get("sync_standby"):
            return "Patroni has not recorded its synchronous standby"
        return None

    def _status(self, pod: Resource) -> dict[str, Any]:
        connection = http.client.HTTPConnection(pod["status"]["podIP"], 8008, timeout=5)
        with self.cluster.nodes[pod["spec"]["nodeName"]].machine.network(), closing(connection):
            connection.request("GET", "/patroni")
            return json.load(connection.getresponse())

    def _annotations(self, endpoints: str) -> dict[str, str]:
        found = self.api.get(f"{self.path}/endpoints?fieldSelector=metadata.name%3D{endpoints}")["items"]
        return found[0]["metadata"].get("annotations", {}) if found else {}

    def _configuration(self) -> dict[str, Any]:
        return json.loads(self._annotations(f"{self.name}-config").get("config", "{}"))

    def _configure(self, configuration: dict[str, Any]) -> None:
        change = {"metadata": {"annotations": {"config": json.dumps(configuration)}}}
        self.api.request("PATCH", f"{self.path}/endpoints/{self.name}-config", change)

    def _secrets(self) -> list[Resource]:
        passwords = {f"{user}-password": secrets.token_hex(12) for user in ("superuser", "replication")}
        issued = trustme.CA().issue_cert(f"{self.name}.{self.namespace}.svc")
        pems = {"tls.crt": issued.cert_chain_pems[0], "tls.key": issued.private_key_pem}
        tls = {key: pem.bytes().decode() for key, pem in pems.items()}
        return [
            resource("v1", "Secret", self.name, self.namespace, stringData=passwords),
            resource("v1", "Secret", f"{self.name}-tls", self.namespace, stringData=tls),
        ]

    def _volume(self, ordinal: int) -> Resource:
        """Return a volume that every node can mount, as with network storage."""
        name = f"{self.namespace}-{self.name}-{ordinal}"
        folder = self.cluster.folder / "volumes" / name
        folder.mkdir(parents=True)
        os.chown(folder, images.POSTGRES_UID, images.POSTGRES_UID)
        spec = {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOnce"],
            "hostPath": {"path": str(folder)},
            "claimRef": {"namespace": self.namespace, "name": f"pgdata-{self.name}-{ordinal}"},
        }
        return resource("v1", "PersistentVolume", name, spec=spec)


def _is_ready(pod: Resource) -> bool:
    conditions = {one["type"]: one["status"] for one in pod["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
