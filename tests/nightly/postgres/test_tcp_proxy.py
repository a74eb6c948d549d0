"""Outlast's own proxy, in front of real servers."""

import pytest
from program import outlast
from verdicts import assert_sound
from waiting import until

pytestmark = [pytest.mark.lab, pytest.mark.timeout(300)]


def test_clients_follow_a_failover_through_the_proxy():
    done = outlast("drill", "primary-power-off", "--system=managed", "--route=tcpproxy", "--json")
    assert_sound(done.json["checks"])


def test_the_proxy_sends_reads_to_a_node_that_was_added():
    services = "--set=services=[{name: proxy, kind: tcpproxy}]"
    try:
        started = outlast("up", "streaming", "--name=proxied", "--set=nodes=1", "--set=sync=off", services)
        assert started.code == 0, started.err
        added = outlast("add-node", "--lab=proxied")
        assert added.code == 0, added.err
        until(
            lambda: "for a standby go to pg-node-2" in outlast("logs", "proxy", "--lab=proxied").out,
            "the reads to move",
        )
    finally:
        outlast("down", "--lab=proxied")
