"""An outage that only the repair would end fails a drill."""

import pytest
from program import outlast

pytestmark = [pytest.mark.lab, pytest.mark.alone]

LIMIT_S = 15


def test_two_nodes_in_strict_mode_do_not_recover_from_the_loss_of_one(tmp_path):
    (drill := tmp_path / "drill.yaml").write_text(
        "cluster: {preset: patroni, profile: fast, nodes: 2, sync: strict}\n"
        "workload: {append: {clients: 2, rate: 20/s}}\n"
        "timeline: [{at: 2s, fault: host_power_off, on: sync-standby}]\n"
        "duration: 5s\n"
        f"checks: {{outage_s: {LIMIT_S}s}}\n"
    )
    report = outlast("drill", str(drill), "--json", timeout_s=240).json

    (fault,) = report["faults"]
    assert fault["healed_s"] > fault["at_s"] + LIMIT_S
    assert [check["verdict"] for check in report["checks"] if check["name"] == "outage"] == ["fail"]
