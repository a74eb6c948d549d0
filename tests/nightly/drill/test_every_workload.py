"""The built-in workloads keep the same contract as plugins. One is tested for each kind of client."""

from __future__ import annotations

import pytest

from outlast.contract import WorkloadContract

pytestmark = [pytest.mark.lab, pytest.mark.slow]


class TestAppend(WorkloadContract):
    system, settings, workload = "streaming", ("ports={}",), "append"


class TestBank(WorkloadContract):
    system, settings, workload = "streaming", ("ports={}",), "bank"
    reads_back = False


class TestLog(WorkloadContract):
    system, workload = "raftlog", "log"
    bad_params = ({"partitions": -1},)


class TestKv(WorkloadContract):
    system, workload = "etcd", "kv"
    reads_back = False
