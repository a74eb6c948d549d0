"""The registry of systems: the kinds of cluster, such as ``patroni`` or ``etcd``, that plugins provide."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from outlast._internal.base.config.traits import traits_of
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.registry import Registry
from outlast._internal.lab.hosts.runtimes import adopter
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.lab.interfaces.system import System

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec


class _Systems(Registry[System[Any]]):
    def _defect(self, name: str, part: Any) -> str | None:
        if defect := super()._defect(name, part):
            return defect
        if issubclass(part.cluster_type, HasServers) and not traits_of(name).has_servers:
            return (
                "has PostgreSQL servers (has-servers), so the plugin must declare its traits with has_servers"
            )
        return None


SYSTEMS: Final[Registry[System[Any]]] = _Systems("systems", System)


def system_names() -> tuple[str, ...]:
    """Return the names of the registered systems."""
    return tuple(SYSTEMS)


def system(name: str) -> System[Any]:
    """Return a system by name. If the name is unknown, raise an UnavailableError that lists the known systems."""
    if name in SYSTEMS:
        return SYSTEMS[name]
    if (runtime := adopter(name)) is None:
        raise unknown_system(name)
    return runtime.system()


def unknown_system(name: str) -> UnavailableError:
    """Return the error for a system that cannot be deployed."""
    return UnavailableError(
        f"this version of Outlast does not support the system {name}",
        hint=f"choose one of: {', '.join(SYSTEMS)}",
    )


def is_external(spec: ClusterSpec) -> bool:
    """Return whether the cluster is an existing one that Outlast attaches to.

    The spec of such a cluster names its nodes, but is not a complete record of its settings.
    """
    return spec.system not in SYSTEMS and adopter(spec.system) is not None
