"""The registry of the client implementations that plugins provide for workloads.

Each is registered under the name ``WORKLOAD/PROTOCOL``, because one workload can run over several protocols.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.registry import Registry
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import ClientFactory, ProtocolClient

CLIENT_FACTORIES: Final[Registry[ClientFactory]] = Registry("clients", ClientFactory)


def factory_of(workload: str, protocol: str) -> ClientFactory | None:
    """Return the client factory for a workload and a protocol, or None if no plugin provides one."""
    return CLIENT_FACTORIES.get(f"{workload}/{protocol}")


def spoken() -> dict[tuple[str, str], ClientFactory]:
    """Return the installed workloads' factories, by (workload, protocol). A workload's default comes first."""
    offered = sorted(CLIENT_FACTORIES.items(), key=lambda item: not item[1].is_default)
    by_pair = {name.rpartition("/")[::2]: factory for name, factory in offered}
    return {pair: factory for name in WORKLOADS for pair, factory in by_pair.items() if pair[0] == name}


def client_for(config: WorkerConfig, number: int) -> ProtocolClient:
    """Create client ``number`` of a worker. Raises ConfigError for an unsupported protocol or an invalid DSN."""
    factory = factory_of(config.workload, config.transport)
    if factory is None:
        raise ConfigError(
            f"the workload {config.workload} does not support the {config.transport} protocol",
            hint=", ".join(f"{workload} over {kind}" for workload, kind in spoken()),
        )
    try:
        return factory.make(config, number)
    except ValueError as error:
        raise ConfigError(str(error), key="dsn") from error
