"""Which client a workload has on which kind of route, and how what it left is read back."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from outlast.errors import ConfigError
from outlast.plugins.etcd.client import EtcdLog, EtcdRegisters, read_etcd_log
from outlast.plugins.kafka.churn_client import KafkaChurner
from outlast.plugins.kafka.client import KafkaLog, read_kafka_log
from outlast.plugins.kafka.group_client import group_client
from outlast.plugins.kafka.transaction_client import KafkaTransactor, read_transactions
from outlast.plugins.raftlog.client import RaftlogRegisters
from outlast.workloads.config import WorkerConfig
from outlast.workloads.protocol_client import Contents, ProtocolClient

CLIENTS: Final[Mapping[tuple[str, str], Callable[[WorkerConfig, int], ProtocolClient]]] = {
    ("log", "kafka"): KafkaLog,
    ("log", "etcd"): EtcdLog,
    ("log-group", "kafka"): group_client,
    ("log-transactions", "kafka"): KafkaTransactor,
    ("log-churn", "kafka"): KafkaChurner,
    ("kv", "etcd"): EtcdRegisters,
    ("kv", "raftlog"): RaftlogRegisters,
}
"""By workload and kind of route."""

READERS: Final[Mapping[tuple[str, str], Callable[[WorkerConfig], Awaitable[Contents]]]] = {
    ("log", "kafka"): read_kafka_log,
    ("log", "etcd"): read_etcd_log,
    ("log-group", "kafka"): read_kafka_log,
    ("log-transactions", "kafka"): read_transactions,
}
"""How the final read is made; a load without one is judged by its ops alone."""


def client_for(config: WorkerConfig, number: int) -> ProtocolClient:
    """Return a worker's client of that number. Raises ConfigError when its protocol is not spoken here."""
    make = CLIENTS.get((config.workload, config.transport))
    if make is None:
        raise ConfigError(
            f"the workload {config.workload} does not speak {config.transport}",
            hint=", ".join(f"{workload} over {kind}" for workload, kind in CLIENTS),
        )
    try:
        return make(config, number)
    except ValueError as error:
        raise ConfigError(str(error), key="dsn") from error
