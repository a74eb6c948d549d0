"""Workload ``log``: clients append numbered messages to a replicated log, which is read back at the end.

On a cluster that supports the Kafka protocol, each message is sent once, with acks=all. There are no retries,
because they would hide the failures that the workload measures. On etcd, a message is a key that is written
once.

In the history, an operation's value is the message number, its key is the partition, and its LSN is the
acknowledged offset.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import Any, ClassVar

import numpy as np

from outlast._internal.drill.workloads.base import Invocation, Options, unique_number
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.drill.workloads.protocol_client import Contents
from outlast._internal.drill.workloads.routed import RoutedWorkload
from outlast._internal.results.history.op import I64


@dataclass(frozen=True, slots=True)
class LogWorkload(RoutedWorkload):
    """Appends unique numbers. Each client writes to only one partition."""

    name: ClassVar[str] = "log"
    statement = "append"  # read only by users of release 0.2
    example_cluster = "raftlog"
    route: ClassVar[str] = "log-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("partitions", 1, "number of partitions to write to", minimum=1),
        small_int("bytes", 64, "minimum message size, in bytes"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "log_order", "outage")

    def ignores_isolation_level(self) -> bool:
        return True

    def pinned_params(self, params: Mapping[str, Any], clients: int) -> Mapping[str, Any]:
        """Limit a pinned client, which always connects to one node, to the partitions that the other clients use.

        Each of the other ``clients`` writes to one partition and follows its leader. A partition with only a pinned
        client would look unavailable whenever the partition's leader is on another node.
        """
        return {**params, "partitions": min(params["partitions"], clients)}

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield appends of unique numbers to the client's partition."""
        partition = process % max(1, options.params.get("partitions", 1))
        n = 0
        while True:
            yield Invocation(unique_number(process, n), [], partition)
            n += 1


def contents_of(partitions: Mapping[int, tuple[I64, I64]], workload: str = "log") -> Contents:
    """Return the result of a log's final read, in the format that the checkers expect.

    Args:
        partitions: Each partition's values in log order, and their offsets.
        workload: The prefix of the result's keys, shown as ``log`` below.

    Returns:
        A mapping in which ``log`` holds all values, sorted. ``log@P`` and ``log@P/offsets`` hold the values
            and the offsets of partition P, in log order.
    """
    contents: dict[str, I64] = {}
    for number, (values, offsets) in partitions.items():
        contents[f"{workload}@{number}"] = values
        contents[f"{workload}@{number}/offsets"] = offsets
    everything = [values for values, _ in partitions.values()]
    contents[workload] = np.sort(np.concatenate(everything)) if everything else np.array([], dtype=np.int64)
    return contents
