"""The primary's Kubernetes node dies without warning. A hook kills it, as one would call a cloud's API."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
from kubernetes.database import Database
from program import outlast
from verdicts import assert_sound

from kubernetes import lifetime

SWITCH = """
case $2 in
  {pod}) ;;
  *) echo "unexpected target $2" >&2; exit 2 ;;
esac
case $1 in
  is-off) test ! -e {cgroup} ;;
  *) exec {command} "$1" {cluster} {node} ;;
esac
"""
HOOKS = """
hooks:
  host_power_off:
    inject: [sh, "{switch}", kill-node, "{{node}}"]
    prove: [sh, "{switch}", is-off, "{{node}}"]
    heal: [sh, "{switch}", start-node, "{{node}}"]
"""


def attach_with_power_switch(database: Database, pod: str, folder: Path) -> None:
    switch, file = folder / "switch.sh", folder / "orders.yaml"
    node = database.node_of(pod)
    switch.write_text(
        SWITCH.format(
            pod=pod,
            node=node,
            cgroup=shlex.quote(str(database.cluster.nodes[node].machine.cgroup.folders[0])),
            command=shlex.join(lifetime.COMMAND),
            cluster=database.cluster.folder.name,
        )
    )
    found = outlast("attach", database.url, "-o", str(file))
    assert found.code == 0, found.err
    file.write_text(file.read_text() + HOOKS.format(switch=switch))
    allowed = outlast("attach", str(file), "--allow", "load", "--allow", "faults=host_power_off")
    assert allowed.code == 0, allowed.err


@pytest.mark.timeout(400)
def test_a_synchronous_cluster_loses_nothing_with_the_node_of_its_primary(
    database: Database, tmp_path: Path
) -> None:
    database.set_synchronous(True)
    primary = str(database.primary())
    old_address = database.pods()[primary]["status"]["podIP"]
    attach_with_power_switch(database, primary, tmp_path)
    done = outlast("drill", "primary-power-off", "--lab", "orders", "--json", timeout_s=300)
    assert done.out and "checks" in done.json, done
    assert_sound(done.json["checks"])
    verdicts = {check["name"]: check["verdict"] for check in done.json["checks"]}
    assert verdicts["lost_writes"] == verdicts["replicas_equal"] == "pass"
    assert database.primary() != primary
    assert database.pods()[primary]["status"]["podIP"] != old_address
