"""Zones and links in a cluster file."""

import pytest

from outlast._internal.base.config import check_targets, load_cluster, load_drill, stored_cluster, to_document
from outlast._internal.base.config.cluster import without_node
from outlast._internal.base.errors import ConfigError


def test_a_link_is_read_with_its_units_and_stored_without_loss():
    spec = load_cluster("three-zones", ["links.a-b={delay: 20ms, jitter: 2ms, loss: 0.1%, rate: 1gbit}"])
    link = spec.links["a-b"]
    assert (link.delay_s, link.jitter_s, link.loss_percent, link.rate_kbit) == (0.02, 0.002, 0.1, 1_000_000)
    assert stored_cluster(to_document(spec), "stored") == spec


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ("zones.a=[pg-node-9]", "unknown member 'pg-node-9'"),
        ("zones.b=[pg-node-1]", "already in zone a"),
        ("zones.a=pg-node-1", "must be a list"),
        ("zones.a=[]", "at least one member"),
        ("zones={a: [pg-node-1], a-a: [pg-node-2]}", "the same name"),
        ("links.a-x={}", "is not a pair of zones"),
        ("links.b-a={}", "is already defined as"),
        ("links.a-b.delay=20", "at most 200ms"),
        ("links.a-b.loss=0.1", "such as 0.1%"),
        ("links.a-b.loss=100%", "below 100"),
        ("links.a-b.rate=fast", "such as 100mbit"),
        ("links.a-b.latency=1ms", "unknown setting"),
        ("prefer_zone=x", "zone 'x' does not exist or has no nodes"),
    ],
)
def test_a_mistake_is_refused_with_its_reason(setting, words):
    with pytest.raises(ConfigError, match=words):
        load_cluster("three-zones", [setting])


def test_a_removed_node_leaves_its_zone():
    assert without_node(load_cluster("three-zones"), "pg-node-3", "pg-node-1").zones["c"] == ("etcd-node-3",)


def test_a_zone_is_preferred_until_its_last_node_leaves():
    spec = load_cluster("three-zones", ["prefer_zone=c"])
    assert without_node(spec, "pg-node-2", "pg-node-1").prefer_zone == "c"
    assert without_node(spec, "pg-node-3", "pg-node-1").prefer_zone is None


def test_a_zone_and_its_links_go_with_its_last_member():
    spec = without_node(load_cluster("three-zones", ["zones.c=[pg-node-3]"]), "pg-node-3", "pg-node-1")
    assert (list(spec.zones), list(spec.links)) == (["a", "b"], ["a-b"])


@pytest.mark.parametrize("drill", ["site-lost", "site-link-lost"])
def test_a_drill_on_zones_is_refused_on_a_cluster_without_them(drill):
    check_targets(load_drill(drill), load_cluster("three-zones"))
    with pytest.raises(ConfigError, match=r"timeline\.0\.on"):
        check_targets(load_drill(drill), load_cluster("patroni"))
