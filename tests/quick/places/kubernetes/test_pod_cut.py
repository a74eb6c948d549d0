"""A pod's partition is refused if it would miss a path between the pods."""

from types import SimpleNamespace

import pytest

from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.faults.registry import fault
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_cut import PodCut


async def test_a_dual_stack_pod_is_not_partitioned_over_ipv4_alone():
    async def pods():
        status = {"podIP": "192.0.2.1", "podIPs": [{"ip": "192.0.2.1"}, {"ip": "2001:db8::1"}]}
        return {"db-1": Pod.of({"metadata": {"name": "db-1"}, "status": status})}

    cluster = SimpleNamespace(pods=pods, attached=None, ephemeral=SimpleNamespace(held={}))
    with pytest.raises(UnavailableError, match="the pods have IPv6 addresses"):
        await PodCut(fault("net_partition"), cluster)._check_addresses()
