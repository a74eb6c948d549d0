"""Each port, database, login and slot is judged by itself while the first primary is off."""

import random

import pytest
from many_entries import edit, many_entries, spec_of
from skips import needs

from outlast._internal.base.clock import now_ns
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.run.feature_watch import FeatureWatch
from outlast._internal.drill.run.injections import Injections
from outlast._internal.drill.run.overload_monitor import OverloadMonitor
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.interfaces.registry import system

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(400)]


@needs("ip", "haproxy", "pgbouncer", "keepalived")
async def test_each_mistake_fails_its_own_duty_on_its_own_host(tmp_path):
    directory = many_entries(tmp_path)
    edit(directory, "db1/**/userlist.txt", "example-batch", "example-old")
    edit(directory, "db2/**/haproxy.cfg", "    bind *:5001", "    bind 127.0.0.1:5001")
    edit(directory, "db3/**/pgbouncer.ini", "dbname=ledger", "dbname=old_ledger")
    spec, watch = spec_of(directory), FeatureWatch("entry", OverloadMonitor())
    async with lifecycle.temporary(spec, "duties", print, keep=False) as started:
        cluster, injections = started.cluster, Injections(started.cluster, probes=False)
        await watch.observe_before(cluster)
        async with watch.touring(cluster):
            healthy = await watch.duties(cluster, [], now_ns(), 5)
            since_ns = now_ns()
            await cluster.switchover("db3")
            await injections.inject(fault("host_power_off"), "db1", {}, random.Random(0))
            duties = await watch.duties(cluster, injections.records, since_ns, 40)
    planned = {duty.duty for duty in system(spec.system).feature_duties(spec) if duty.is_testable}
    assert {duty.duty for duty in healthy if duty.state == "proved"} == planned - {"login batch works"}
    failed = {duty.duty: duty.host for duty in duties if duty.state == "failed"}
    assert failed == {
        "login batch works": "db1",
        "read port db-vip:5001 works": "db2",
        "database billing works": "db3",
    }
    proved = {duty.duty: duty.downtime_s for duty in duties if duty.state == "proved"}
    assert planned - {*proved, *failed} == {"port db-vip:5011 works", "database app_db1 works"}
    assert 0 < proved["port db-vip:5000 works"] < 40
