"""An assessment finds what a sequence of losses does to a cluster, and verifies the fix."""

import pytest
from program import outlast

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(900)]


def test_a_stale_node_that_boots_first_loses_writes_until_patroni_checks_its_timeline():
    cluster = ("patroni", "--profile", "fast", "--set", "sync=off", "--set", "nodes=2")
    done = outlast("assess", *cluster, "--only", "stale-node-boots-first", "--json", timeout_s=600)

    assert done.code == 1, done.err
    assert [finding["kind"] for finding in done.json["findings"]][:1] == ["lost_writes"]
    assert done.json["recommendation"]["settings"]["patroni.check_timeline"] is True
    assert "the selected failures pass" in done.json["recommendation"]["result"]
