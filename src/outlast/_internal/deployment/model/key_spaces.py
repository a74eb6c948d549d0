"""Where a Patroni node keeps its cluster's keys. Nodes in different key spaces each elect a primary.

Source: Patroni's dcs/__init__.py, get_dcs and AbstractDCS.__init__, and the constructor of each DCS.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from outlast._internal.deployment.formats.addresses import machine_of
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.deployment.services import STORES

NOT_HOST_BY_HOST: Final = (
    "Never make this change host by host: changed and unchanged nodes each elect a primary, and writes are lost. "
    "Patroni must have stopped on every node before it starts with the change on any."
)
_SELECTORS: Final = {
    "consul": ("dc",),
    "etcd": ("srv", "srv_suffix"),
    "etcd3": ("srv", "srv_suffix"),
    "kubernetes": ("namespace", "labels", "scope_label", "use_endpoints"),
}
"""The settings in a DCS's section that select other keys, apart from its endpoints."""


@dataclass(frozen=True, slots=True)
class KeySpace:
    """The keys that a node uses within its DCS.

    Attributes:
        section: The section that names the DCS. ``etcd`` and ``etcd3`` have separate keys on the same members.
        path: The namespace, the scope and any Citus group, after any root directory in ZooKeeper.
        selectors: The other settings that select keys, each as ``NAME=VALUE``.
    """

    section: str
    path: str
    selectors: tuple[str, ...] = ()

    @classmethod
    def of(cls, local: PatroniLocalConfig) -> KeySpace:
        kind, settings = local.dcs_kind, local.settings
        namespace = settings["namespace"].text if settings["namespace"] else "service"
        group = "" if local.citus_group is None else str(local.citus_group)
        path = "/".join([_zookeeper_root(local), namespace, settings["scope"].text, group])
        stated = (settings[f"{kind}.{name}"] for name in _SELECTORS.get(kind, ()))
        selectors = tuple(f"{at.key}={at.text}" for at in stated if at)
        return cls(kind, "/" + "/".join(filter(None, path.split("/"))), selectors)

    def __str__(self) -> str:
        selectors = f" with {', '.join(self.selectors)}" if self.selectors else ""
        return f"{self.path} in {self.section}{selectors}"


def moved_keys(before: Deployment, after: Deployment) -> str | None:
    """Return how a change moves a node's keys, as "from … to …", or None if every node keeps them."""
    for host, new in after.patroni.members.items():
        if (old := before.patroni.members.get(host)) is None:
            continue
        if KeySpace.of(old) != KeySpace.of(new):
            return f"from {KeySpace.of(old)} to {KeySpace.of(new)}"
        if not _shares_store(before, host, old, new):
            return f"to other endpoints of {new.dcs_kind}, which may be another cluster"
    return None


def _zookeeper_root(local: PatroniLocalConfig) -> str:
    hosts = local.settings["zookeeper.hosts"]
    last = hosts.value[-1] if isinstance(hosts.value, list) and hosts.value else hosts.text
    return str(last).partition("/")[2] if local.dcs_kind == "zookeeper" else ""


def _shares_store(
    deployment: Deployment, host: str, old: PatroniLocalConfig, new: PatroniLocalConfig
) -> bool:
    """Return whether the files show that a node's old and new endpoints lead to the same DCS."""
    old_endpoints, new_endpoints = _endpoints(deployment, host, old), _endpoints(deployment, host, new)
    if old_endpoints == new_endpoints:
        return True
    machines = {machine for machine, _ in old_endpoints}
    for program in STORES:
        for voters in deployment.stores.voter_lists(program):
            members = set(map(deployment.addresses.machine, voters.hosts)) - {""}
            if not machines.isdisjoint(members):
                machines |= members
    ports = {port for _, port in old_endpoints}
    return any(machine in machines and port in ports for machine, port in new_endpoints)


def _endpoints(deployment: Deployment, host: str, local: PatroniLocalConfig) -> set[tuple[str, int | None]]:
    endpoints = set()
    for endpoint in local.dcs_endpoints:
        name = host if machine_of(endpoint.host) == "localhost" else endpoint.host
        endpoints.add((deployment.addresses.machine(name) or name, endpoint.port))
    return endpoints
