"""The objects that each operator creates for a cluster ``orders``.

Those of CloudNativePG were recorded from the real operator; the others were written after the documentation.
No operator runs. The CRDs are minimal ones that keep every field; OUTLAST_TEST_CRDS may name a directory with the
operators' own, which validate and add defaults.
"""

from __future__ import annotations

import base64
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from kubernetes.api import Api, Resource, resource, wait

RECORDED = Path(__file__).with_name("recorded")
PASSWORD = "s3cret-of-the-test"
CRUNCHY = "postgres-operator.crunchydata.com"
KINDS = {
    "cloudnative-pg": ("postgresql.cnpg.io", "v1", "Cluster", "clusters"),
    "zalando": ("acid.zalan.do", "v1", "postgresql", "postgresqls"),
    "crunchy": (CRUNCHY, "v1beta1", "PostgresCluster", "postgresclusters"),
    "percona": ("pgv2.percona.com", "v2", "PerconaPGCluster", "perconapgclusters"),
}
_VOLUME = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def install_crds(api: Api) -> None:
    if directory := os.environ.get("OUTLAST_TEST_CRDS"):
        api.kubectl("apply", "--server-side", "-f", directory)
    else:
        api.apply(*(_crd(*kind) for kind in KINDS.values()))
    for group, version, _, plural in KINDS.values():
        wait(partial(api.get, f"/apis/{group}/{version}"), f"the group {group}")
        wait(partial(api.get, f"/apis/{group}/{version}/{plural}"), f"the resource {plural}")


def _crd(group: str, version: str, kind: str, plural: str) -> Resource:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    served = {
        "name": version,
        "served": True,
        "storage": True,
        "schema": schema,
        "subresources": {"status": {}},
    }
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": [served],
    }
    return resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{plural}.{group}", spec=spec)


def variables(**values: str | tuple[str, str]) -> list[Resource]:
    """Return a container's env. A pair is a Secret and its key."""
    return [
        {"name": name, "value": value}
        if isinstance(value, str)
        else {"name": name, "valueFrom": {"secretKeyRef": {"name": value[0], "key": value[1]}}}
        for name, value in values.items()
    ]


@dataclass(frozen=True)
class Objects:
    """Creates objects in one namespace, as the administrator."""

    api: Api
    namespace: str

    def path(self, operator: str) -> str:
        group, version, _, plural = KINDS[operator]
        return f"/apis/{group}/{version}/namespaces/{self.namespace}/{plural}/orders"

    def allow(self, operator: str, *, switchover: bool = False) -> None:
        """Let the namespace's user read an operator's resources, which `edit` does not include."""
        group, _, _, plural = KINDS[operator]
        rules = [{"apiGroups": [group], "resources": [plural], "verbs": ["get", "list"]}]
        if switchover:
            patched = f"{plural}/status" if operator == "cloudnative-pg" else plural
            rules.append({"apiGroups": [group], "resources": [patched], "verbs": ["patch"]})
        self.api.grant(self.namespace, rules, self.namespace)

    def create(self, kind: str, name: str, metadata: Mapping[str, Any] | None = None, **fields: Any) -> str:
        path = f"/api/v1/namespaces/{self.namespace}/{kind.lower().removesuffix('s')}s"
        document = resource("v1", kind, name, **fields)
        document["metadata"] |= metadata or {}
        self.api.request("POST", path, document)
        return f"{path}/{name}"

    def pod(
        self,
        name: str,
        labels: Mapping[str, str],
        containers: Sequence[Resource] = ({"name": "postgres"},),
        owner: str = "",
        phase: str = "Running",
        patroni_status: Mapping[str, str] | None = None,
    ) -> None:
        metadata: Resource = {"labels": labels}
        if owner:
            kind, _, called = owner.partition("/")
            controller = {
                "apiVersion": "apps/v1",
                "kind": kind,
                "name": called,
                "uid": called,
                "controller": True,
            }
            metadata["ownerReferences"] = [controller]
        if patroni_status:
            metadata["annotations"] = {"status": json.dumps(patroni_status)}
        path = self.create(
            "Pod", name, metadata, spec={"containers": [{"image": "db", **one} for one in containers]}
        )
        ready = {"type": "Ready", "status": str(phase == "Running")}
        self.api.request("PATCH", f"{path}/status", {"status": {"phase": phase, "conditions": [ready]}})

    def secret(self, name: str, values: Mapping[str, str]) -> None:
        self.create(
            "Secret", name, data={key: base64.b64encode(one.encode()).decode() for key, one in values.items()}
        )

    def service(self, name: str, port: int = 5432, target: int | str = 5432, **spec: Any) -> None:
        self.create("Service", name, spec={"ports": [{"port": port, "targetPort": target}], **spec})

    def settings(self, scope: str, **settings: Any) -> None:
        """Store Patroni's dynamic configuration, as Patroni does."""
        self.create("Endpoints", f"{scope}-config", {"annotations": {"config": json.dumps(settings)}})

    def custom(self, operator: str, spec: Resource, status: Resource) -> None:
        group, version, kind, _ = KINDS[operator]
        path = self.path(operator)
        self.api.request(
            "POST", path.removesuffix("/orders"), resource(f"{group}/{version}", kind, "orders", spec=spec)
        )
        if status:
            self.api.request("PATCH", f"{path}/status", {"status": status})

    def cloudnative(self, state: str = "healthy", **spec: Any) -> None:
        """Create the objects that were recorded from the real operator in a state. ``spec`` changes the cluster's."""
        for document in YAML(typ="safe", pure=True).load_all(RECORDED / f"cloudnative-{state}.yaml"):
            if document["kind"] == "Cluster":
                self.custom("cloudnative-pg", document["spec"] | spec, document["status"])
            else:
                self._replay(document)
        self.secret("orders-app", {"username": "app", "password": PASSWORD, "dbname": "app"})

    def _replay(self, document: Resource) -> None:
        """Create a recorded object with its status."""
        version = document["apiVersion"]
        group = f"/api/{version}" if version == "v1" else f"/apis/{version}"
        collection = f"{group}/namespaces/{self.namespace}/{document['kind'].lower()}s"
        path = f"{collection}/{document['metadata']['name']}"
        self.api.request("POST", collection, document)
        if "status" in document:
            self.api.request("PATCH", f"{path}/status", {"status": document["status"]})

    def zalando(self) -> None:
        spec = {
            "teamId": "acid",
            "numberOfInstances": 2,
            "volume": {"size": "1Gi"},
            "postgresql": {"version": "17"},
        }
        patroni = {"ttl": 40, "loop_wait": 5, "synchronous_mode": True}
        self.custom("zalando", spec | {"patroni": patroni, "databases": {"shop": "shop_owner"}}, {})
        secret = "{}.orders.credentials.postgresql.acid.zalan.do".format
        env = variables(
            SCOPE="orders",
            PGROOT="/home/postgres/pgdata/pgroot",
            PGUSER_SUPERUSER="postgres",
            PGPASSWORD_SUPERUSER=(secret("postgres"), "password"),
            KUBERNETES_SCOPE_LABEL="cluster-name",
            KUBERNETES_ROLE_LABEL="spilo-role",
            KUBERNETES_LABELS='{"application":"spilo"}',
        )
        labels = {"application": "spilo", "cluster-name": "orders", "team": "acid"}
        containers = [{"name": "postgres", "env": env}, {"name": "exporter"}]
        for number, role in enumerate(("master", "replica")):
            self.pod(f"orders-{number}", labels | {"spilo-role": role}, containers, "StatefulSet/orders")
        pooler = labels | {"application": "db-connection-pooler", "spilo-role": "master"}
        self.pod("orders-pooler-x", pooler, [{"name": "connection-pooler"}], "ReplicaSet/orders-pooler")
        self.pod("logical-backup-orders-x", labels, containers, "Job/logical-backup-orders")
        self.service("orders")
        self.service("orders-pooler", selector=pooler)
        for user in ("postgres", "shop_owner"):
            self.secret(secret(user.replace("_", "-")), {"username": user, "password": PASSWORD})

    def crunchy(self, operator: str = "crunchy", **spec: Any) -> None:
        instances = [{"name": "a", "replicas": 2, "dataVolumeClaimSpec": _VOLUME}]
        self.custom(operator, {"postgresVersion": 17, "instances": instances, **spec}, {})
        cluster = {f"{CRUNCHY}/cluster": "orders"}
        if operator == "percona":
            cluster["app.kubernetes.io/managed-by"] = "percona-postgresql-operator"
        database = {"name": "database", "ports": [{"name": "postgres", "containerPort": 5433}]}
        for instance, role in (("orders-a-bcdf", "master"), ("orders-a-ghjk", "replica")):
            own = {f"{CRUNCHY}/data": "postgres", f"{CRUNCHY}/instance": instance, f"{CRUNCHY}/role": role}
            self.pod(
                f"{instance}-0", cluster | own, [database, {"name": "pgbackrest"}], f"StatefulSet/{instance}"
            )
        repository = cluster | {f"{CRUNCHY}/data": "pgbackrest"}
        self.pod("orders-repo-host-0", repository, [{"name": "pgbackrest"}], "StatefulSet/orders-repo-host")
        self.service("orders-primary", 5433, "postgres", clusterIP="None")
        self.service("orders-ha", 5433, "postgres")
        self.settings("orders-ha", ttl=50, loop_wait=10, synchronous_mode=True, synchronous_mode_strict=True)
        self.secret("orders-pguser-orders", {"user": "orders", "password": PASSWORD, "dbname": "orders"})

    def patroni(self, name: str = "orders", password: str | tuple[str, str] | None = None) -> None:
        """Create what Patroni's example has, with a second pod that has not started."""
        labels = {"application": "patroni", "cluster-name": name}
        env = variables(
            PATRONI_SCOPE=name,
            PATRONI_KUBERNETES_LABELS=f"{{application: patroni, cluster-name: {name}}}",
            PATRONI_SUPERUSER_USERNAME="admin",
            PATRONI_SUPERUSER_PASSWORD=password or (name, "superuser-password"),
        )
        containers, owner = [{"name": name, "env": env}], f"StatefulSet/{name}"
        status = {"api_url": "http://10.1.0.5:8008/patroni", "conn_url": "postgres://10.1.0.5:5432/postgres"}
        self.pod(
            f"{name}-0", labels | {"role": "primary", "tier": "1"}, containers, owner, patroni_status=status
        )
        self.pod(f"{name}-1", labels | {"tier": "1"}, containers, owner, "Pending")
        self.pod(f"{name}-old", labels, containers, owner, "Failed")
        self.pod(f"{name}-bouncer-x", labels, containers, f"ReplicaSet/{name}-bouncer")
        self.service(name)
        self.service(f"{name}-repl", selector=labels | {"role": "replica"})
        self.settings(name, ttl=20, loop_wait=2)
        self.secret(name, {"superuser-password": PASSWORD, "replication-password": "other"})
