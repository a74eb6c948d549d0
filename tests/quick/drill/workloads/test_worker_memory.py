"""A worker's process does not keep what it no longer uses."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig

DROPS_A_CYCLE = """
import sys, weakref
from outlast._internal.drill.workloads import worker
from outlast._internal.drill.workloads.protocol_worker import ProtocolWorker

class Connection:
    def __init__(self):
        self.itself = self

def run(_):
    first = weakref.ref(Connection())
    later = [Connection() for _ in range(100_000)]
    print("kept" if first() else "freed")

ProtocolWorker.run = run
sys.exit(worker.main(sys.argv[1:]))
"""


def test_a_worker_in_asyncio_frees_the_cycles_that_closed_connections_leave(tmp_path: Path) -> None:
    config = tmp_path / "config.json"
    WorkerConfig("w", str(tmp_path / "ops"), "127.0.0.1:1", 1, "log", transport="kafka").write(config)
    argv = [sys.executable, "-c", DROPS_A_CYCLE, str(config)]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=scaled(30), check=True)
    assert done.stdout == "freed\n"
