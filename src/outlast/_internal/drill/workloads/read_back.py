"""Reads back the data that a workload wrote, through the workload's own client protocol.

This is for subclasses of ``RoutedWorkload``. In a lab, this module runs as a program on the clients' host:

python -m outlast._internal.drill.workloads.read_back CONFIG.json OUT.npz
"""

from __future__ import annotations

import asyncio
import sys
from dataclasses import replace
from pathlib import Path
from typing import Final

import numpy as np

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ClusterError, ConfigError, OutlastError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import Contents
from outlast._internal.drill.workloads.protocol_registry import factory_of
from outlast._internal.results.history.history import FinalRead

READ_TIMEOUT_S: Final = 600.0
READ_ATTEMPTS: Final = 3
PAUSE_S: Final = 0.2


async def read_back(config: WorkerConfig) -> Contents:
    """Return the data that a workload wrote, or {} if the workload has no final read. Raises OSError."""
    factory = factory_of(config.workload, config.transport)
    return await factory.read(config) if factory and factory.read else {}


class ExternalFinalRead:
    """Reads back a workload's data at the end of a run, from a cluster that Outlast did not create.

    The read runs in this process instead of on a lab host. The cluster's nodes cannot be queried individually, so
    they are not compared.
    """

    def __init__(self, config: WorkerConfig) -> None:
        self._config = config

    async def read(self) -> FinalRead:
        """Read back all the data, with retries. Raises ClusterError if every attempt fails."""
        config = replace(self._config, name="read")
        trouble = ""
        for _ in range(READ_ATTEMPTS):
            try:
                async with asyncio.timeout(scaled(READ_TIMEOUT_S)):
                    return FinalRead("", 0, 0, now_ns(), await read_back(config), ())
            except (OSError, TimeoutError) as error:
                trouble = str(error) or "the request timed out"
                await asyncio.sleep(PAUSE_S)
        raise ClusterError(f"cannot read the data back from {config.target}: {trouble}")


def main(arguments: list[str]) -> int:
    """Read back the data of the workload that CONFIG.json describes, and save it as arrays in OUT.npz."""
    if len(arguments) != 2:
        print(
            "usage: python -m outlast._internal.drill.workloads.read_back CONFIG.json OUT.npz",
            file=sys.stderr,
        )
        return ConfigError.exit_code
    try:
        columns = asyncio.run(read_back(WorkerConfig.read(Path(arguments[0]))))
    except (OutlastError, OSError) as error:
        print(str(error) or type(error).__name__, file=sys.stderr)
        return 1
    with Path(arguments[1]).open("wb") as file:
        np.savez(file, **dict(columns))  # type: ignore[arg-type]  # numpy types its own allow_pickle into the **kwds
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
