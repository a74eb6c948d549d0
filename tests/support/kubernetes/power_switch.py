"""Hooks that kill and boot a Kubernetes node of the test cluster, as a user would call a cloud's API."""

from __future__ import annotations

import shlex
from pathlib import Path

from kubernetes import lifetime
from kubernetes.cluster import Cluster

_SWITCH = """
case $2 in
  {pod}) ;;
  *) echo "unexpected target $2" >&2; exit 2 ;;
esac
case $1 in
  is-off) test ! -e {cgroup} ;;
  *) exec {command} "$1" {cluster} {node} ;;
esac
"""
_HOOKS = """
hooks:
  host_power_off:
    inject: [sh, "{switch}", kill-node, "{{node}}"]
    prove: [sh, "{switch}", is-off, "{{node}}"]
    heal: [sh, "{switch}", start-node, "{{node}}"]
"""


def add_power_switch(file: Path, cluster: Cluster, pod: str, node: str) -> None:
    """Add a host_power_off hook for one pod's node to a cluster file."""
    switch = file.resolve().with_name("switch.sh")
    switch.write_text(
        _SWITCH.format(
            pod=pod,
            node=node,
            cgroup=shlex.quote(str(cluster.nodes[node].machine.cgroup.folders[0])),
            command=shlex.join(lifetime.COMMAND),
            cluster=cluster.folder.name,
        )
    )
    file.write_text(file.read_text() + _HOOKS.format(switch=switch))
