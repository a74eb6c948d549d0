"""Our systems keep the contract that plugins are held to, with monitoring, backups and a pooler beside them."""

from __future__ import annotations

import pytest
from skips import require

from outlast.config import ClusterSpec, load_cluster
from outlast.contract import SystemContract
from outlast.plugins.monitoring.services import with_monitoring
from outlast.routes.registry import with_route
from outlast.systems.base import Cluster
from outlast.systems.programs import missing
from outlast.systems.registry import system

pytestmark = [pytest.mark.lab, pytest.mark.timeout(240)]


class OurSystem(SystemContract):
    unchecked_capabilities = ("has-members",)  # PostgreSQL's clusters have a node_view that builds a view

    def spec(self) -> ClusterSpec:
        sets = ["ports={}", "profile=fast"]
        if self.system in ("streaming", "patroni") and missing("pgbackrest") is None:
            sets.append("backup=on")
        spec = load_cluster(self.system, sets)
        if self.system == "patroni" and missing("pgbouncer", "haproxy") is None:
            spec = with_route(spec, "pgbouncer")
        require(system(self.system).unavailable_reason(spec))
        return spec if self.system in ("etcd", "raftlog") else with_monitoring(spec)


@pytest.mark.xdist_group("contract-of-pg_auto_failover")
class TestPgAutoFailover(OurSystem):
    system = "pg_auto_failover"

    @pytest.mark.slow
    def test_a_node_restarts(self, contract_cluster: Cluster) -> None:
        super().test_a_node_restarts(contract_cluster)


@pytest.mark.slow
class TestPatroni(OurSystem):
    system = "patroni"


@pytest.mark.slow
class TestStreaming(OurSystem):
    system = "streaming"


@pytest.mark.slow
class TestPgpool(OurSystem):
    system = "pgpool"


@pytest.mark.slow
class TestRepmgr(OurSystem):
    system = "repmgr"


@pytest.mark.slow
class TestEtcd(OurSystem):
    system = "etcd"
    unchecked_capabilities = ()


@pytest.mark.slow
class TestRaftlog(OurSystem):
    system = "raftlog"
    unchecked_capabilities = ()
