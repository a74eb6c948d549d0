"""The picture's stages follow the connections in the user's files, in their real order."""

from outlast._internal.postgres.hops.layout import Hop, HopLayout, HopTarget
from outlast._internal.postgres.hops.stages import trace_path

HOSTS = {"10.0.0.1": "db1", "10.0.0.2": "db2"}
SERVERS = [Hop(host, "postgres", 5432) for host in HOSTS.values()]


def on_each_host(program, port, *targets):
    return [Hop(host, program, port, targets) for host in HOSTS.values()]


def stages(dsn, listeners, movers=None):
    path = trace_path(HopLayout(dsn, [*SERVERS, *listeners], HOSTS, movers or {}))
    return [(stage.program, stage.address or stage.port, stage.hosts) for stage in path.stages]


def test_a_virtual_address_leads_to_the_proxy_and_then_to_the_pooler():
    proxies = on_each_host("haproxy", 5000, *(HopTarget(address, 6432) for address in HOSTS))
    poolers = on_each_host("pgbouncer", 6432, HopTarget("127.0.0.1", 5432))
    both = ("db1", "db2")
    assert stages(
        "host=10.0.0.9 port=5000", proxies + poolers, {"10.0.0.9": on_each_host("keepalived", 0)}
    ) == [
        ("keepalived", "10.0.0.9", both),
        ("haproxy", 5000, both),
        ("pgbouncer", 6432, both),
        ("postgres", 5432, both),
    ]


def test_a_pooler_may_come_first_and_a_proxy_that_no_client_reaches_is_left_out():
    poolers = on_each_host("pgbouncer", 6432, HopTarget("localhost", 5000))
    proxies = on_each_host("haproxy", 5000, *(HopTarget(address, 5432) for address in HOSTS))
    assert stages("host=10.0.0.1 port=6432", poolers + proxies)[:2] == [
        ("pgbouncer", 6432, ("db1",)),
        ("haproxy", 5000, ("db1",)),
    ]
    assert [stage[0] for stage in stages("host=10.0.0.1,10.0.0.2", poolers + proxies)] == ["postgres"]


def test_proxies_that_forward_to_each_other_are_shown_once():
    proxies = on_each_host("haproxy", 5000, *(HopTarget(address, 5000) for address in HOSTS))
    assert [stage[0] for stage in stages("host=10.0.0.1 port=5000", proxies)] == ["haproxy", "postgres"]
