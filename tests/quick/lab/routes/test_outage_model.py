"""The outage that a run allows counts the time that its route needs to find the new primary."""

from types import SimpleNamespace

import pytest

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.base import OutageModel
from outlast._internal.lab.routes.registry import outage_model
from outlast._internal.postgres.routes.haproxy_spec import HAPROXY_SECTION, HaproxySpec
from outlast._internal.postgres.section import PGBOUNCER_SECTION

MANAGER = OutageModel(26.0, "ttl and so on")


def cluster(**settings):
    spec = HAPROXY_SECTION.replace(ClusterSpec(system="patroni"), HaproxySpec(**settings))
    return SimpleNamespace(model=MANAGER, spec=spec)


@pytest.mark.parametrize("route", ["haproxy", "pgbouncer"])
def test_slow_health_checks_extend_the_allowed_outage(route):
    model = outage_model(cluster(downinter="3s", fastinter="1500", rise=3), route)
    assert (model.outage_s, model.reason) == (32.0, "ttl and so on + 6 s for HAProxy's health checks")


def test_quick_checks_and_a_direct_route_add_nothing():
    assert outage_model(cluster(), "haproxy") == MANAGER
    assert outage_model(cluster(downinter="3s"), "libpq") == MANAGER


@pytest.mark.parametrize(("retry", "outage_s"), [("15", 47.0), ("0.5", 32.0)])
def test_a_long_login_retry_extends_the_allowed_outage(retry, outage_s):
    slow = cluster(downinter="3s", fastinter="1500", rise=3)
    slow.spec = PGBOUNCER_SECTION.replace(slow.spec, {"server_login_retry": retry})
    assert outage_model(slow, "pgbouncer").outage_s == outage_s
