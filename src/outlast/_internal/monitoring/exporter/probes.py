"""The interface for probing a system's manager and consensus store. Plugins register probes by system name.

The exporter also runs in exported Compose projects, so a module with probes may import only the standard
library, psycopg and modules of Outlast that need nothing else.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from outlast._internal.base.registry import Registry
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.exporter.state import ManagerSample, StoreSample

LOOK_TIMEOUT_S: Final = 1.0

StoreProbe = Callable[[Sequence[ExporterTarget]], Awaitable[StoreSample]]


class ManagerProbe(Protocol):
    """Probes a system's cluster manager. If the manager does not respond, the probe still returns a sample."""

    async def sample(self) -> Mapping[str, ManagerSample]:
        """Return the cluster manager's view of each node, by node name. Limit each request to ``LOOK_TIMEOUT_S``."""
        ...


@dataclass(frozen=True, slots=True)
class ManagerMetric:
    """A per-node metric that only one system has.

    Attributes:
        field: The ``ManagerSample`` attribute with its value.
        labels: The labels, each of which holds the node's name.
    """

    name: str
    about: str
    field: str
    is_counter: bool = False
    labels: tuple[str, ...] = ("node",)


@dataclass(frozen=True, slots=True)
class SystemProbes:
    """The probes that the exporter runs for a system, in addition to the standard PostgreSQL probes."""

    manager: Callable[[ExporterConfig], ManagerProbe] | None = None
    store: StoreProbe | None = None
    metrics: tuple[ManagerMetric, ...] = ()


EXPORTER_PROBES: Final[Registry[SystemProbes]] = Registry("exporter_probes", SystemProbes)


def probes_of(system: str) -> SystemProbes:
    """Return a system's probes, or an empty ``SystemProbes`` if its plugin registers none."""
    return EXPORTER_PROBES.get(system, SystemProbes())
