"""Workload ``log``: clients append numbered messages to a replicated log, which is read back at the end.

Over the Kafka protocol to any cluster that speaks it, with acks=all and one attempt a message: what a producer's
retries would hide is what is measured. On etcd a message is a key that is written once. The number is an op's value,
the partition its key, and the offset that the acknowledgement names its LSN.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import Any, ClassVar

import numpy as np

from outlast.history.op import I64
from outlast.workloads.base import Invocation, Options, unique_number
from outlast.workloads.parameters import Parameter, small_int
from outlast.workloads.protocol_client import Contents
from outlast.workloads.routed import RoutedWorkload


@dataclass(frozen=True, slots=True)
class LogWorkload(RoutedWorkload):
    """Appends unique numbers. Each client keeps to one partition."""

    name: ClassVar[str] = "log"
    _example_cluster = "raftlog"
    route: ClassVar[str] = "log-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("partitions", 1, "number of partitions to write to", minimum=1),
        small_int("bytes", 64, "minimum message size, in bytes"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "log_order", "outage")

    def pinned_params(self, params: Mapping[str, Any], clients: int) -> Mapping[str, Any]:
        """Keep pinned clients on partitions that others write: one of their own is out while another node leads it."""
        return {**params, "partitions": min(params["partitions"], clients)}

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield appends; there is nothing to choose."""
        partition = process % max(1, options.params.get("partitions", 1))
        n = 0
        while True:
            yield Invocation(unique_number(process, n), [], partition)
            n += 1


def contents_of(partitions: Mapping[int, tuple[I64, I64]], workload: str = "log") -> Contents:
    """Return what a log holds, as a final read has it: from each partition's values in log order, and their offsets.

    ``log``, or the workload's name: all values, sorted. ``log@P``, ``log@P/offsets``: those of partition P in order.
    """
    contents: dict[str, I64] = {}
    for number, (values, offsets) in partitions.items():
        contents[f"{workload}@{number}"] = values
        contents[f"{workload}@{number}/offsets"] = offsets
    everything = [values for values, _ in partitions.values()]
    contents[workload] = np.sort(np.concatenate(everything)) if everything else np.array([], dtype=np.int64)
    return contents
