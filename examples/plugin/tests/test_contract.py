"""Test the plugin's parts against Outlast's contracts. Run ``pytest`` with the plugin installed."""

from outlast.contract import CheckContract, FaultContract, SystemContract, WorkloadContract, sketch_history


class TestRedis(SystemContract):
    system = "redis"
    settings = ("profile=fast",)


class TestOutOfMemory(FaultContract):
    system = "redis"
    fault = "redis_oom"
    bad_params = ({"limit_bytes": 0}, {"limit_bytes": 1.5})


class TestList(WorkloadContract):
    system = "redis"
    workload = "redis-list"
    params = {"rate": "50/s", "wait_replicas": 1}  # noqa: RUF012
    bad_params = ({"wait_replicas": -1}, {"wait_timeout": "soon"})


WRITES = "0 does redis-list 1\n0 does redis-list 2\n0 does redis-list 3\n0 maybe redis-list 4"


class TestLossWindow(CheckContract):
    check = "loss_window"
    workload = "redis-list"
    limit = "1s"
    passing = sketch_history(WRITES, final={"redis-list": [1, 2, 3]})
    failing = sketch_history(WRITES, final={"redis-list": [1, 4]})
