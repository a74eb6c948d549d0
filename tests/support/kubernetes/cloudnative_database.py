"""A database that the real CloudNativePG runs on the test cluster."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from kubernetes.api import Api, Resource, resource, wait
from kubernetes.cluster import Cluster

INSTANCES = 3
_VERSION = "postgresql.cnpg.io/v1"
_HEALTHY = "Cluster in healthy state"
_STREAMING = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"


@dataclass(frozen=True)
class CloudNativeDatabase:
    """Three instances with the operator's defaults. Its state is read from the operator's resource."""

    cluster: Cluster
    namespace: str = "db"
    name: str = "shop"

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

    def deploy(self, **spec: Any) -> None:
        """Create the database, or replace its spec, and wait until it is healthy. ``spec`` adds to the defaults."""
        spec = {"instances": INSTANCES, "storage": {"size": "1Gi"}, **spec}
        self.api.apply(
            resource("v1", "Namespace", self.namespace),
            resource(_VERSION, "Cluster", self.name, self.namespace, spec=spec),
        )
        self.wait_until_healthy()

    def remove(self) -> None:
        where = ["--namespace", self.namespace, "--ignore-not-found"]
        self.api.kubectl("delete", *where, "clusters.postgresql.cnpg.io", self.name)
        wait(lambda: not self.pods(), f"the pods of {self.url} to end", 240)

    def status(self) -> dict[str, Any]:
        path = f"/apis/{_VERSION}/namespaces/{self.namespace}/clusters/{self.name}"
        return self.api.get(path).get("status", {})

    def pods(self) -> dict[str, Resource]:
        selector = f"cnpg.io/cluster%3D{self.name},cnpg.io/podRole%3Dinstance"
        listed = self.api.get(f"{self.path}/pods?labelSelector={selector}")["items"]
        return {pod["metadata"]["name"]: pod for pod in listed}

    def primary(self) -> str | None:
        return self.status().get("currentPrimary")

    def node_of(self, pod: str) -> str:
        return self.pods()[pod]["spec"]["nodeName"]

    def sql(self, statement: str, pod: str | None = None) -> str:
        """Run a statement in the application's database, by default on the primary, and return the bare result."""
        target = ["--namespace", self.namespace, pod or str(self.primary()), "--container", "postgres"]
        return self.api.kubectl("exec", *target, "--", "psql", "-XAtc", statement, "app").strip()

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            status = self.status()
            return (status.get("phase"), status.get("readyInstances")) == (_HEALTHY, INSTANCES)

        wait(is_healthy, f"the operator to report {self.url} as healthy", 400)
        wait(lambda: self.sql(_STREAMING) == str(INSTANCES - 1), f"the standbys of {self.url} to stream")
