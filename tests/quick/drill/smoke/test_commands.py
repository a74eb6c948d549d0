"""The command line in a subprocess: its commands, output and exit codes."""

from __future__ import annotations

from pathlib import Path
from xml.etree import ElementTree

import pytest
from program import USERS, outlast

pytestmark = pytest.mark.lab


@pytest.mark.parametrize("user", USERS[-1:])
def test_a_failover_passes_and_can_be_reported_and_judged_again(user: str, tmp_path: Path) -> None:
    drill = tmp_path / "quick.yaml"
    drill.write_text(
        "workload: {append: {clients: 4, rate: 10/s}}\n"
        "timeline:\n  - {at: 1s, fault: host_power_off, on: primary, heal: after_failover}\n"
        "duration: 180s\n"
        "until: recovered\n"
        "checks: {outage_s: 90s}\n"  # other tests run beside this one
    )
    report = tmp_path / "report.xml"
    words = ("--profile", "fast", "--seed", "5", "--json", "--junit", str(report))
    ran = outlast("drill", str(drill), *words, user=user)
    document = ran.json
    assert (ran.code, document["verdict"]) == (0, "pass"), document["checks"]
    assert (document["acked_lost"], document["replicas_equal"]) == (0, True)
    assert len({change["node"] for change in document["transitions"] if change["role"] == "primary"}) == 2
    assert document["replay"].endswith("--seed 5")
    suite = ElementTree.parse(report).getroot()[0]
    assert (suite.get("failures"), suite.get("errors")) == ("0", "0")
    assert [case.get("name") for case in suite.iter("testcase")] == [
        *(check["name"] for check in document["checks"]),
        "verdict",
    ]
    assert document["ops"]["ok"] == document["acked"] > 0
    store = document["store"]
    assert outlast("check", store, "--json", user=user).json["verdict"] == "pass"
    again = outlast("report", Path(store).name, "--json", user=user).json
    assert {key: again[key] for key in ("acked", "outage_s", "faults")} == {
        key: document[key] for key in ("acked", "outage_s", "faults")
    }
    told = outlast("report", store, user=user)
    assert told.out.startswith("PASS  ") and "quick on patroni" in told.out
    assert outlast("ls", "labs", "--json", user=user).json == {"labs": []}
