"""The pods of a PostgreSQL cluster in Kubernetes, found with kubectl by the labels that their operator gives them."""

from __future__ import annotations

import json
import re
import subprocess
from dataclasses import dataclass
from typing import Final

from outlast.errors import ClusterError, ConfigError, UnavailableError
from outlast.pace import scaled

KUBERNETES: Final = "k8s://"
KUBECTL_TIMEOUT_S: Final = 30.0

_OPERATORS: Final = (
    ("cnpg.io/cluster", "cnpg.io/podRole", "instance", "postgres"),
    ("cluster-name", "application", "spilo", "postgres"),
    (
        "postgres-operator.crunchydata.com/cluster",
        "postgres-operator.crunchydata.com/data",
        "postgres",
        "database",
    ),
)
"""CloudNativePG, Zalando, Crunchy: the label with the cluster's name, a label and value of servers, their container."""


@dataclass(frozen=True, slots=True)
class ServerPod:
    """A pod that runs PostgreSQL. via: the argv prefix that runs a command in it."""

    name: str
    address: str
    via: tuple[str, ...]


def server_pods(source: str) -> list[ServerPod]:
    """Return the servers of ``k8s://NAMESPACE/CLUSTER`` in kubectl's current context, which each ``via`` then names.

    Raises ConfigError for another form, UnavailableError when kubectl fails, ClusterError for pods that are missing.
    """
    named = re.fullmatch(r"([a-z0-9][a-z0-9-]*)/([a-z0-9][a-z0-9.-]*)", source.removeprefix(KUBERNETES))
    if named is None:
        raise ConfigError(f"a cluster in Kubernetes is named as {KUBERNETES}NAMESPACE/CLUSTER")
    namespace, cluster = named.groups()
    where = (f"--context={_kubectl('config', 'current-context').strip()}", f"--namespace={namespace}")
    pods = []
    for pod in json.loads(_kubectl(*where, "get", "pods", "--output=json"))["items"]:
        name, labels = pod["metadata"]["name"], pod["metadata"].get("labels", {})
        for names_cluster, label, value, container in _OPERATORS:
            if labels.get(names_cluster) == cluster and labels.get(label) == value:
                if not (address := pod["status"].get("podIP")):
                    raise ClusterError(f"the pod {name} has no address yet", hint="attach once it is running")
                pods.append(
                    ServerPod(name, address, ("kubectl", *where, "exec", "-i", name, "-c", container, "--"))
                )
    if not pods:
        raise ClusterError(
            f"the namespace {namespace} has no PostgreSQL pod of a cluster {cluster}",
            hint="the labels of CloudNativePG and of Zalando's and Crunchy's operators are known",
        )
    return pods


def _kubectl(*words: str) -> str:
    try:
        done = subprocess.run(
            ["kubectl", *words],
            capture_output=True,
            text=True,
            timeout=scaled(KUBECTL_TIMEOUT_S),
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UnavailableError(f"cannot run kubectl: {error}") from error
    if done.returncode:
        raise UnavailableError(f"kubectl failed: {' '.join(done.stderr.split())[-300:]}")
    return done.stdout
