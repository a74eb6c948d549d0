"""Reads a workload's data back at the end of a run in a lab, for workloads that derive from ``RoutedWorkload``."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Final

import numpy as np

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_registry import factory_of
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster, HasContents, HasPrimary
from outlast._internal.results.history.history import FinalRead, NodeContent
from outlast._internal.results.history.op import I64

READ_TIMEOUT_S: Final = 120.0
READ_ATTEMPTS: Final = 3
CATCH_UP_TIMEOUT_S: Final = 60.0
POLL_S: Final = 0.05


class RoutedFinalRead:
    """Reads all data back, and collects each node's contents for comparison.

    The read connects in the same way as the workload's clients did.

    A node's contents are collected once it has applied everything that was committed by the end of the read.

    Args:
        configs: The configuration of each workload's first worker.
        host: The host to read from.
        folder: The run's directory, for temporary files.
        excused: The nodes that are not required to have recovered. Their contents are not collected, unless the
            node is the leader.
    """

    def __init__(
        self,
        cluster: Cluster,
        configs: Sequence[WorkerConfig],
        host: Host,
        folder: Path,
        excused: Collection[str] = (),
    ) -> None:
        self._excused = excused
        self._cluster = cluster
        self._configs = configs
        self._host = host
        self._folder = folder

    async def read(self) -> FinalRead:
        """Read all the data. Raises ClusterError if it cannot be read or the cluster has no leader."""
        cluster = self._cluster
        values: dict[str, I64] = {}
        for config in self._configs:
            factory = factory_of(config.workload, config.transport)
            if factory and factory.read:
                values |= await self._values(config)
        primary = await cluster.primary() if isinstance(cluster, HasPrimary) else None
        if primary is None:
            raise ClusterError("the cluster has no leader after all faults were healed")
        if not isinstance(cluster, HasContents):
            return FinalRead(primary, 0, 0, now_ns(), values, ())
        position = await cluster.position()
        names = [
            node.name for node in cluster.spec.nodes if node.name == primary or node.name not in self._excused
        ]
        contents = await read_contents(cluster, names, position)
        return FinalRead(
            primary,
            0,
            position,
            now_ns(),
            values,
            tuple(content for content in contents if content is not None),
            tuple(name for name, content in zip(names, contents, strict=True) if content is None),
        )

    async def _values(self, config: WorkerConfig) -> Mapping[str, I64]:
        """Read back a workload's data by running ``read_back`` on the clients' host."""
        host = self._host
        path, out = host.folder / f"{config.name}-read.json", self._folder / f"{config.name}-read.npz"
        config.write(path)
        argv = [sys.executable, "-m", "outlast._internal.drill.workloads.read_back", str(path), str(out)]
        trouble = ""
        for _ in range(READ_ATTEMPTS):
            try:
                done = await host.run(Program("read_back", argv, "log/read.log"), timeout_s=READ_TIMEOUT_S)
            except TimeoutError as error:
                trouble = str(error)
                continue
            if done.code == 0:
                with np.load(out, allow_pickle=False) as stored:
                    values = {name: stored[name].astype(np.int64) for name in stored.files}
                out.unlink()
                return values
            trouble = done.stderr.strip()
        raise ClusterError(f"cannot read back the data that {config.name} wrote: {trouble}")


async def read_contents(
    cluster: HasContents, nodes: Sequence[str], position: int
) -> list[NodeContent | None]:
    """Return each node's contents after it has applied ``position``, or None for a node that times out.

    A message log can change even without clients, through retention and timeouts. Nodes that were read at different
    positions may therefore differ harmlessly. If both the contents and the positions differ, all nodes are read
    again, until ``CATCH_UP_TIMEOUT_S`` has passed.
    """
    deadline = scaled_deadline_ns(CATCH_UP_TIMEOUT_S)
    while True:
        contents = await asyncio.gather(*(_content(cluster, node, position) for node in nodes))
        read = [content for content in contents if content is not None]
        is_equal = all(content.table_hashes == read[0].table_hashes for content in read)
        if is_equal or len({content.lsn for content in read}) == 1 or now_ns() > deadline:
            return contents
        await asyncio.sleep(POLL_S)


async def _content(cluster: HasContents, node: str, position: int) -> NodeContent | None:
    deadline = scaled_deadline_ns(CATCH_UP_TIMEOUT_S)
    while now_ns() < deadline:
        content = await cluster.content(node, position)
        if content is not None:
            return content
        await asyncio.sleep(POLL_S)
    return None
