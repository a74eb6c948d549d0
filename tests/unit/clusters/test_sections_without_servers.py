"""Settings for PostgreSQL and its proxies are refused where there is no PostgreSQL."""

import pytest

from outlast.clusters.spec_refusal import ignored_section
from outlast.config import load_cluster


@pytest.mark.parametrize("setting", ["postgresql.parameters.work_mem=1MB", "pgbouncer.pool_mode=session"])
def test_a_setting_for_postgresql_is_refused_on_etcd_and_taken_on_patroni(setting):
    assert "would have no effect, because this cluster runs etcd" in ignored_section(
        load_cluster("etcd", [setting])
    )
    assert ignored_section(load_cluster("patroni", [setting])) is None
