"""The primary's Kubernetes node dies without warning. A hook kills it, as one would call a cloud's API."""

from __future__ import annotations

from pathlib import Path

import pytest
from kubernetes.database import Database
from kubernetes.power_switch import add_power_switch
from program import outlast
from verdicts import assert_sound


def attach_with_power_switch(database: Database, pod: str, folder: Path) -> None:
    file = folder / "orders.yaml"
    found = outlast("attach", database.url, "-o", str(file))
    assert found.code == 0, found.err
    add_power_switch(file, database.cluster, pod, database.node_of(pod))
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
