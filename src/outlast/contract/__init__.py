"""Reusable pytest tests ("contracts") that check a plugin's system, fault, workload or check.

In a test file, subclass a contract and set its attributes. The subclass's name must start with ``Test``::

    class TestOom(FaultContract):
        system = "redis"
        fault = "redis_oom"

Importing this package needs pytest.
"""

from outlast.contract.check import CheckContract, sketch_history
from outlast.contract.fault import FaultContract
from outlast.contract.system import SystemContract
from outlast.contract.workload import WorkloadContract

__all__ = ["CheckContract", "FaultContract", "SystemContract", "WorkloadContract", "sketch_history"]
