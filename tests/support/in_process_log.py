"""A load on a raftlog node inside the test's own process, where a test can plant bugs in it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_worker import ProtocolWorker
from outlast._internal.drill.workloads.read_back import ExternalFinalRead
from outlast._internal.results.history.history import History
from outlast._internal.results.history.reading import read_ops
from raftlog.config import parse
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.server import KafkaServer
from raftlog.node.node import Node
from raftlog.testing.local_cluster import free_ports


def load_one_node(folder: Path, workload: str, is_enough: Callable[[Node], bool], **options: Any) -> History:
    """Run four clients until ``is_enough`` or their ``stop_ns``, and return the history.

    ``options`` are passed to their WorkerConfig.
    """
    kafka, peer, admin = (f"127.0.0.1:{port}" for port in free_ports(3))
    own = {"id": 1, "kafka": kafka, "peer": peer, "admin": admin}
    settings = {"cluster": "c", "node_id": 1, "data_dir": folder / "data", "peers": [own], "profile": "tuned"}
    config = WorkerConfig(
        "load", str(folder / "ops"), kafka, 4, workload, transport="kafka", target="t", **options
    )

    async def run() -> History:
        node = Node(parse({**settings, "groups": {"initial_delay_ms": 100}}, "test"))
        await node.start()
        server, worker = KafkaServer(KafkaBroker(node)), ProtocolWorker(config)
        node.controller.ready_loop.on_applied.append(lambda: worker.stop() if is_enough(node) else None)
        await server.start()
        try:
            await asyncio.wait_for(asyncio.to_thread(worker.run), scaled(60))
            return History(read_ops(folder / "ops"), final=await ExternalFinalRead(config).read())
        finally:
            worker.stop()
            await node.stop()
            await server.close()

    return asyncio.run(run())
