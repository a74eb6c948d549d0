"""What Outlast may leave behind in the test cluster, as its administrator sees it."""

from __future__ import annotations

from kubernetes.cloudnative_database import CloudNativeDatabase
from kubernetes.database import Database

_DEPLOYED = (f"{Database.name}-", f"{CloudNativeDatabase.name}-")
_TABLES = 'for one in /run/netns/*; do nsenter --net="$one" nft list tables 2>/dev/null || true; done'
_STOPPED = "grep -sl '^State:.T' /proc/[0-9]*/status || true"
_SCHEMA = (
    "SELECT 'schema ' || nspname FROM pg_namespace WHERE nspname LIKE 'outlast%' "
    "UNION ALL SELECT 'role ' || rolname FROM pg_roles WHERE rolname LIKE 'outlast%'"
)


def objects(database: Database | CloudNativeDatabase) -> list[str]:
    """Return the cordons, marks on nodes, pods and NetworkPolicies that were not deployed with the database."""
    api, found = database.api, []
    for node in api.get("/api/v1/nodes")["items"]:
        keys = [*node["metadata"]["labels"], *node["metadata"].get("annotations", ())]
        marks = [key for key in keys if "outlast" in key] + ["cordon"] * node["spec"].get(
            "unschedulable", False
        )
        found += [f"{mark} on {node['metadata']['name']}" for mark in marks]
    policies = f"/apis/networking.k8s.io/v1/namespaces/{database.namespace}/networkpolicies"
    listed = [*api.get(f"{database.path}/pods")["items"], *api.get(policies)["items"]]
    names = [one["metadata"]["name"] for one in listed]
    return found + [name for name in names if not name.startswith(_DEPLOYED)]


def in_pods(database: Database | CloudNativeDatabase) -> list[str]:
    """Return the nftables tables of all pods, and the stopped processes of all nodes."""
    return [
        f"{line} on {name}"
        for name, node in database.cluster.nodes.items()
        for line in node.machine.shell(f"{_TABLES}; {_STOPPED}").splitlines()
    ]


def in_database(database: Database | CloudNativeDatabase) -> list[str]:
    """Return the load's schema and role. There must be a primary."""
    return database.sql(_SCHEMA).splitlines()
