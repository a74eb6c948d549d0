"""A Patroni lab starts with short timeouts. No fault may meet those instead of the stated ones."""

import pytest
from labs import lab_up

from outlast._internal.base.config import load_cluster
from outlast._internal.systems.etcd import member as etcd
from outlast._internal.systems.patroni.system import PatroniSystem


@pytest.mark.lab
def test_the_leader_key_has_the_stated_ttl_as_soon_as_the_cluster_is_up(tmp_path, monkeypatch):
    seen, start = [], PatroniSystem.complete

    async def start_and_probe(self, cluster, *arguments, **options):
        await start(self, cluster, *arguments, **options)
        seen.append(await etcd.granted_ttl_s(cluster.lab, cluster.site.dcs, cluster.site.key("leader")))

    monkeypatch.setattr(PatroniSystem, "complete", start_and_probe)
    with lab_up(tmp_path, "slow", load_cluster("patroni", ["patroni.ttl=35"])):
        assert seen == [35]
