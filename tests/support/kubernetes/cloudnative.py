"""Installs a CloudNativePG that a contributor provides, and what it needs from the cluster."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import conda_programs

from kubernetes import lifetime, volumes
from kubernetes.api import wait
from kubernetes.cluster import Cluster
from kubernetes.node import CONTROL_PLANE_ADDRESS, NUMBERS, address_of, pods_of

PROVIDED = "OUTLAST_TEST_CLOUDNATIVE_PG"
"""Names a directory with operator.yaml, a release's manifest, and images.tar, its images from `docker save`."""
NAMESPACE = "cnpg-system"
DEPLOYMENT = "deployment/cnpg-controller-manager"
_WEBHOOK_PORT = 9443
_DNS_PREFIX = conda_programs.CACHE / "coredns"
_COREFILE = """
cluster.local:53 {{
    bind {address}
    kubernetes cluster.local {{
        kubeconfig {kubeconfig} outlast-test
    }}
}}
"""


def lack() -> str | None:
    """Return why the operator cannot be installed, or None."""
    directory = os.environ.get(PROVIDED, "")
    if directory and all(Path(directory, name).is_file() for name in ("operator.yaml", "images.tar")):
        return None
    return f"no operator was provided: set {PROVIDED} to a directory with operator.yaml and images.tar"


def install(cluster: Cluster) -> None:
    """Install the operator unless it is there, and wait until its webhooks answer."""
    if cluster.api.kubectl("get", "namespace", NAMESPACE, "--ignore-not-found"):
        return
    provided = Path(os.environ[PROVIDED]).resolve()
    _route_to_webhooks(cluster)
    _start_dns(cluster)
    cluster.api.apply(volumes.storage_class())
    cluster.control_plane.spawn([*lifetime.COMMAND, "provision", cluster.folder.name])
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: node.import_images(provided / "images.tar"), cluster.nodes.values()))
    # There is no registry to pull from.
    manifest = (
        (provided / "operator.yaml").read_text().replace("PullPolicy: Always", "PullPolicy: IfNotPresent")
    )
    cluster.api.kubectl("apply", "--server-side", "--filename=-", stdin=manifest)
    wait_until_ready(cluster)


def wait_until_ready(cluster: Cluster) -> None:
    def is_ready() -> bool:
        path = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
        endpoints = [end for found in cluster.api.get(path)["items"] for end in found["endpoints"] or ()]
        return any(endpoint["conditions"]["ready"] for endpoint in endpoints)

    wait(is_ready, f"the operator: see kubectl logs --namespace {NAMESPACE} {DEPLOYMENT}", 240)


def move_from(cluster: Cluster, node: str) -> None:
    """Move the operator off a node. If it dies with the primary's node, no failover starts for five minutes."""
    where = ["--namespace", NAMESPACE, f"--field-selector=spec.nodeName={node}"]
    if cluster.api.kubectl("get", "pods", *where, "--output=name"):
        cluster.api.kubectl("cordon", node)
        try:
            cluster.api.kubectl("delete", "pods", *where)
            wait_until_ready(cluster)
        finally:
            cluster.api.kubectl("uncordon", node)


def _route_to_webhooks(cluster: Cluster) -> None:
    """Let the API server reach the webhooks' port. The pods stay unreachable otherwise, as from a laptop."""
    routes = [f"ip route add {pods_of(number)} via {address_of(number)} table 100" for number in NUMBERS]
    rule = f"ip rule add ipproto tcp dport {_WEBHOOK_PORT} table 100"
    cluster.control_plane.shell("\n".join([*routes, rule]))


def _start_dns(cluster: Cluster) -> None:
    conda_programs.install(_DNS_PREFIX, ["coredns"], "15 MB")
    corefile = cluster.control_plane.folder / "Corefile"
    corefile.write_text(_COREFILE.format(address=CONTROL_PLANE_ADDRESS, kubeconfig=cluster.api.admin))
    cluster.control_plane.spawn([str(_DNS_PREFIX / "bin" / "coredns"), "-conf", str(corefile)])
