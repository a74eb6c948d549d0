"""The built-in systems keep the same contract as plugins, with monitoring, backups and a pooler enabled."""

from __future__ import annotations

from pathlib import Path

import pytest
from skips import require

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.drill.run.node_logs import store_logs
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.routes.registry import with_route
from outlast._internal.monitoring.services import with_monitoring
from outlast.contract import SystemContract

pytestmark = [pytest.mark.lab, pytest.mark.timeout(240)]

SERVER = {"pg_hba.conf": "replication", "postgresql.conf": "="}
CONFIGURATION = {
    "patroni": {
        **SERVER,
        "patroni.yml": "REDACTED",
        "patroni.dynamic.json": '"ttl": 20',
        "etcd.command.json": "--name",
    },
    "pg_auto_failover": {**SERVER, "pg_autoctl.cfg": "[pg_autoctl]", "monitor.conf": "pgautofailover."},
    "pgpool": {**SERVER, "pgpool.conf": "backend_hostname0"},
    "repmgr": {**SERVER, "repmgr.conf": "promote_command"},
    "streaming": SERVER,
    "etcd": {"etcd.command.json": "--election-timeout=500"},
    "raftlog": {"node.toml": "[[peers]]"},
}
"""For each system, some files that a run must store, and a text in each."""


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

    def test_a_run_stores_its_configuration_without_passwords(
        self, contract_cluster: Cluster, tmp_path: Path
    ) -> None:
        store_logs(contract_cluster, tmp_path)
        stored = {path: path.read_text() for path in tmp_path.rglob("*") if path.is_file()}
        for name, wanted in CONFIGURATION[self.system].items():
            assert any(path.name == name and wanted in text for path, text in stored.items()), name
        secrets = [*contract_cluster.credentials.passwords.values(), "PRIVATE KEY", "SCRAM-SHA-256$"]
        assert [path for path, text in stored.items() if any(secret in text for secret in secrets)] == []

    def test_it_leaves_nothing_behind(self, contract_cluster: Cluster) -> None:
        """Defined again so that it still runs last: it removes the lab."""
        super().test_it_leaves_nothing_behind(contract_cluster)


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
