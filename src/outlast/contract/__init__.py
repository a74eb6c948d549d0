"""The contract kit: reusable pytest tests for a system, a fault, a workload or a check.

Subclass a contract in a test file, with a name that starts with ``Test``, and set its attributes::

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
