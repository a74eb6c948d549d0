"""The entry point of a worker process, which runs the clients of one configuration.

python -m outlast._internal.drill.workloads.worker CONFIG.json
"""

from __future__ import annotations

import gc
import sys
from pathlib import Path

from outlast._internal.base.errors import ConfigError, OutlastError
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import Worker
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.results.history.heartbeat import handle_signals


def make_worker(config: WorkerConfig) -> Worker:
    """Create the worker for a configuration. Raises ConfigError."""
    if config.workload not in WORKLOADS:
        raise ConfigError(f"unknown workload {config.workload}", key="workload")
    return WORKLOADS[config.workload].worker(config)


def main(arguments: list[str]) -> int:
    """Run the worker of one config file; SIGTERM and SIGINT stop it cleanly."""
    if len(arguments) != 1:
        print("usage: python -m outlast._internal.drill.workloads.worker CONFIG.json", file=sys.stderr)
        return ConfigError.exit_code
    try:
        config = WorkerConfig.read(Path(arguments[0]))
        worker = make_worker(config)
        handle_signals(config.ops_folder, f"load worker {config.name}", worker.stop)
        gc.freeze()
        if not getattr(worker, "needs_gc", True):
            gc.disable()
        worker.run()
    except OutlastError as error:
        print(
            f"error: {error.message}",
            *([f"hint: {error.hint}"] if error.hint else []),
            sep="\n",
            file=sys.stderr,
        )
        return error.exit_code
    return 0


def _forked() -> int:
    return main(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
