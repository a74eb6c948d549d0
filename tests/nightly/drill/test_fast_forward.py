"""Fast-forward on a real Patroni cluster whose lease is far longer than the test."""

from __future__ import annotations

import asyncio

import pytest
from program import outlast_in_process

import outlast
from outlast._internal.base.errors import ClusterError, ConfigError

pytestmark = pytest.mark.lab


def test_only_a_powered_off_primary_is_replaced_before_its_lease_expires() -> None:
    with outlast.cluster("patroni", profile="fast", patroni={"ttl": 600}, fast_forward=True) as cluster:
        first = cluster.primary
        with pytest.raises(ClusterError, match="powered on"):
            asyncio.run(cluster.running.skip_detection(first))
        with cluster.inject("host_frozen", on="primary"):
            assert asyncio.run(cluster.running.leader_record()) == first
        with pytest.raises(ConfigError, match="outage_s cannot be checked"):
            cluster.history(limits={"outage_s": 5})
        with cluster.history(rate="20/s") as load, cluster.inject("host_power_off", on="primary"):
            assert cluster.wait_until("failed-over", timeout_s=120) != first
    result = load.result
    assert (result.fast_forward, result.acked_lost, result.two_writers_s) == (True, 0, 0)
    offline = outlast_in_process("check", str(result.store), "--json").json
    for document in (result.document, offline):
        assert [check["name"] for check in document["checks"] if "not checked" in check["summary"]] == [
            "outage"
        ]
    page = result.store / "report.html"
    outlast_in_process("report", str(result.store), "--html", str(page))
    assert "detection was skipped" in page.read_text()
