"""Settings for PostgreSQL and its proxies are refused where there is no PostgreSQL."""

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters.spec_refusal import ignored_section, spec_refusal


@pytest.mark.parametrize("setting", ["postgresql.parameters.work_mem=1MB", "pgbouncer.pool_mode=session"])
def test_a_setting_for_postgresql_is_refused_on_etcd_and_taken_on_patroni(setting):
    assert "would have no effect, because this cluster runs etcd" in ignored_section(
        load_cluster("etcd", [setting])
    )
    assert ignored_section(load_cluster("patroni", [setting])) is None


@pytest.mark.parametrize("setting", ["version=16", "database=orders", "user=shop"])
def test_a_version_database_or_user_is_refused_without_postgresql(setting):
    assert spec_refusal(load_cluster("raftlog")) is None
    assert spec_refusal(load_cluster("raftlog", [setting])).startswith(
        f"{setting.split('=')[0]} would have no effect"
    )
