"""``ClusterSpec``: the frozen description of a cluster, which a system deploys.

A spec is what the user wrote, validated and completed: every member has a name, a role and an address. Names,
addresses and published ports are unique, there is one primary, and the DCS can have a majority. What depends on the
system comes from its traits (``traits.py``), and the keys of plugins are sections (``sections.py``).
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import BeforeValidator, Field, PlainValidator, ValidationInfo
from pydantic.dataclasses import dataclass

from outlast.config.addressing import (
    check_addresses,
    collect_ports,
    place_members,
    spare_addresses,
)
from outlast.config.builds import Buildable, BuildPath, ImageName
from outlast.config.choices import Runtime, System, is_adopted
from outlast.config.choices import ServiceKind as ServiceKind
from outlast.config.document import kind_of
from outlast.config.fields import (
    STRICT,
    Address,
    DatabaseName,
    Line,
    Name,
    OffAndOn,
    Parameter,
    Port,
    PortOrFree,
    PostgresVersion,
    RoleName,
    Subnet,
    Switch,
    problem,
    whole,
)
from outlast.config.formats.base import Path
from outlast.config.sectioned import Sectioned, SectionsField
from outlast.config.sections import SECTIONS
from outlast.config.traits import SystemTraits, systems_with, traits_of
from outlast.config.zones import LinkSpec, check_zones, link_ends
from outlast.errors import PluginError
from outlast.moved import moved_names
from outlast.registry import default_system
from outlast.units import as_number

Role = Literal["primary", "standby", "read-only"]
Sync = Literal["off", "on", "strict", "quorum"]
Profile = Literal["default", "fast"]

NODES_MAX = 32
DCS_MAX = 7
DATASET_ROWS_MAX = 100_000_000

_NODES_DEFAULT: Any = 3  # what a person would write; the field's validator makes members of it
_DCS_DEFAULT: Any = None
_GROUPS = ("nodes", "dcs", "services")


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class NodeSpec:
    """A member of the cluster or of its DCS, on a host of its own.

    address: in the subnet; in a ClusterSpec it is always set. role: what it starts as. port: published
    on 127.0.0.1, or None for a free one. priority: higher is promoted first, None for the system's default.
    """

    name: Name
    address: Address = ""
    role: Role = "standby"
    port: Port | None = None
    priority: Annotated[int, PlainValidator(whole(0, 100))] | None = None
    tags: Mapping[str, Parameter] = Field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class ServiceSpec:
    """A helper beside the nodes, on a host of its own: a monitor, a balancer, an exporter."""

    name: Name
    kind: ServiceKind
    address: Address = ""
    port: Port | None = None


Members = int | list[str | NodeSpec]
"""Nodes as a person writes them: their number, or names and entries."""


def _members(value: object, prefix: str, most: int) -> tuple[object, ...]:
    """Return node entries from a number of nodes or a list of names and entries; names are filled in."""
    value = as_number(value)
    if isinstance(value, int) and not isinstance(value, bool):
        if not 0 <= value <= most:
            raise ValueError(f"must be a number of nodes from 0 to {most}, got {value}")
        value = [{} for _ in range(value)]
    if not isinstance(value, list | tuple):
        raise ValueError(f"must be a number of nodes or a list of them, got {kind_of(value)}")
    if len(value) > most:
        raise ValueError(f"must be at most {most} nodes, got {len(value)}")
    entries = [{"name": entry} if isinstance(entry, str) else entry for entry in value]
    return tuple(
        {"name": f"{prefix}-{number}", **entry} if isinstance(entry, dict) else entry
        for number, entry in enumerate(entries, start=1)
    )


def _traits(info: ValidationInfo) -> SystemTraits:
    """Return the traits of the cluster's system, or the defaults if ``system`` failed validation."""
    return traits_of(info.data["system"]) if "system" in info.data else SystemTraits()


def _nodes(value: object, info: ValidationInfo) -> tuple[object, ...]:
    entries = _members(value, _traits(info).node_prefix, NODES_MAX)
    if not entries:
        raise ValueError("a cluster has at least one node")
    first = entries[0]
    roles = [
        entry.get("role") if isinstance(entry, dict) else getattr(entry, "role", None) for entry in entries
    ]
    if isinstance(first, dict) and "primary" not in roles and first.get("role") is None:
        return ({**first, "role": "primary"}, *entries[1:])
    return entries


def _dcs(value: object, info: ValidationInfo) -> tuple[object, ...]:
    store = _traits(info).dcs
    if value is None:
        value = 1 if store else 0
    entries = _members(value, traits_of(store).node_prefix if store else "dcs", DCS_MAX)
    if store and len(entries) % 2 == 0 and not info.data.get("standby_cluster"):
        raise ValueError(
            f"must be 1, 3, 5 or 7 members, so that a majority is more than half; got {len(entries)}"
        )
    if entries and not store and "system" in info.data:
        raise ValueError(f"{info.data['system']} uses no DCS")
    return entries


def _services(value: object, info: ValidationInfo) -> object:
    if not isinstance(value, list | tuple):
        return value
    kinds = [
        entry.get("kind") if isinstance(entry, dict) else getattr(entry, "kind", None) for entry in value
    ]
    missing = (kind for kind in _traits(info).default_services if kind not in kinds)
    return (*({"name": kind, "kind": kind} for kind in missing), *value)


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class ClusterSpec(Sectioned):
    """A cluster, complete and sound. Build one with outlast.config.load_cluster or from keyword arguments.

    A plugin's section is a keyword argument like any other; ``ClusterSection.of`` returns it with its type.
    Raises pydantic.ValidationError, which the loader turns into ConfigError. O(members) time.
    """

    name: Name = Field(default="lab", description="name of the lab")
    system: System = Field(default=default_system(), description="what manages the cluster")
    nodes: Annotated[tuple[NodeSpec, ...], BeforeValidator(_nodes, json_schema_input_type=Members)] = Field(
        default=_NODES_DEFAULT,
        description="number of nodes, or a list of {name, address, role, port, priority, tags}",
    )
    standby_cluster: Name | None = Field(
        default=None, description="the zone that is a Patroni standby cluster of the rest, with its own etcd"
    )
    dcs: Annotated[tuple[NodeSpec, ...], BeforeValidator(_dcs, json_schema_input_type=Members)] = Field(
        default=_DCS_DEFAULT,
        description="etcd members that hold the leader lock: 1, 3, 5 or 7, or a list; 1 for patroni",
    )
    services: Annotated[tuple[ServiceSpec, ...], BeforeValidator(_services)] = Field(
        default=(),
        validate_default=True,
        description="monitors, balancers and exporters: a list of {name, kind, address, port}",
    )
    zones: Mapping[Name, tuple[Name, ...]] = Field(
        default_factory=dict, description="members by zone or site: {a: [pg-node-1, etcd-node-1], b: […]}"
    )
    links: Mapping[Line, LinkSpec] = Field(
        default_factory=dict,
        description="the network between zones, each way: {a-b: {delay: 20ms, jitter: 2ms, loss: 0.1%, rate: 1gbit}}",
    )
    prefer_zone: Name | None = Field(
        default=None, description="the zone whose standbys serve reads for as long as one of them can"
    )
    sync: Annotated[Sync, OffAndOn] = Field(
        default="off", description="synchronous replication: off, on, strict or quorum; presets say on"
    )
    sync_strict: Switch | None = Field(
        default=None,
        description="with sync=quorum, commits block when too few standbys are left; null is the manager's default",
    )
    sync_standbys: Annotated[int, PlainValidator(whole(1, 64))] = Field(
        default=1, description="how many standbys must confirm each commit"
    )
    profile: Profile = Field(
        default="default", description="timing: the manager's default, or its fast legal minimum"
    )
    watchdog: Switch = Field(default=False, description="a watchdog fences a primary whose manager has died")
    fsync: Switch = Field(
        default=True, description="off is faster and loses acknowledged writes on power loss"
    )
    disks: Switch = Field(
        default=False,
        description="each node on a disk of its own, which can lose power or fill up; needs root",
    )
    wal_disks: Switch = Field(
        default=False, description="with disks=on, a second disk for each node's pg_wal"
    )
    hostnames: Annotated[Literal["off", "files", "dns"], OffAndOn] = Field(
        default="off",
        description="Patroni's members advertise names, found by DNS (dns) or first in /etc/hosts (files)",
    )
    clocks: Switch = Field(
        default=False,
        description="each node's programs follow a wall clock of its own, which can jump and drift",
    )
    checksums: Switch = Field(default=True, description="data checksums")
    backup: Switch = Field(
        default=False,
        description="pgBackRest archives all WAL beside the nodes, so that outlast backup and restore work",
    )
    tls: Switch = Field(default=False, description="TLS between members and to clients")
    version: Annotated[int, PlainValidator(whole(12, 40))] | None = Field(
        default=None, description="PostgreSQL major version; null takes the newest found"
    )
    shards: Annotated[int, PlainValidator(whole(1, 64))] = Field(
        default=1, description="raftlog's Raft groups, each with a leader of its own"
    )
    ports: Mapping[str, PortOrFree] = Field(
        default_factory=dict,
        description="pinned published ports: {NAME or NAME/PURPOSE: port}; others, and those with 0, are free ones",
    )
    ports_if_free: tuple[str, ...] = Field(
        default=(),
        description="names in ports that get a free one while theirs is in use: a preset's, unless you set them",
    )
    subnet: Subnet = Field(default="172.28.0.0/24", description="network of the lab")
    network: Name = Field(default="outlast", description="name of the lab's network")
    runtime: Runtime = Field(
        default="netns", description="what hosts are: namespaces (netns) or containers (docker)"
    )
    image: ImageName | None = Field(
        default=None,
        description="Docker image that PostgreSQL and other programs come from; null takes this machine's",
    )
    bin: Mapping[Buildable, BuildPath] = Field(
        default_factory=dict,
        description="your own builds, each a program, its folder or its prefix",
    )
    container_names: Mapping[Name, Name] = Field(
        default_factory=dict,
        description="by member, the name of its container if that is not the member's own",
    )
    database: DatabaseName = Field(default="appdb", description="database for the application")
    user: RoleName = Field(default="appuser", description="role for the application")
    sample_rows: Switch = Field(default=True, description="fill the dataset's schema with its sample rows")
    dataset_rows: Annotated[int, PlainValidator(whole(0, DATASET_ROWS_MAX))] = Field(
        default=0,
        description="further rows made for the dataset in all, the same ones always; healthcare alone",
    )
    sections: SectionsField = Field(default_factory=dict, exclude=True)
    environment: Mapping[str, Line] = Field(
        default_factory=dict, repr=False, description="environment variables of the manager's processes"
    )
    production_version: PostgresVersion | None = Field(
        default=None,
        description='your real PostgreSQL version, such as "17.4"; a verdict warns if another ran',
    )

    def __post_init__(self) -> None:
        located = self._located()
        _check_names(located)
        _check_roles(self.nodes)
        _check_sync(self)
        check_zones(self.zones, self.links, [member.name for member in self.members()])
        if self.prefer_zone and not preferred_nodes(self):
            hint = "name one of zones that has a node"
            raise problem(f"no node is in a zone called {self.prefer_zone!r}", "prefer_zone", hint=hint)
        if self.standby_cluster and not self.traits.has_standby_clusters:
            able = " or ".join(systems_with(lambda traits: traits.has_standby_clusters))
            raise problem(f"only {able} has standby clusters", "standby_cluster")
        if self.shards > 1 and not self.traits.has_shards:
            raise problem(
                f"only {' or '.join(systems_with(lambda traits: traits.has_shards))} has shards", "shards"
            )
        if self.image and self.runtime != "docker":
            raise problem("only containers have an image", "image", hint="set runtime: docker")
        if self.bin and self.runtime == "docker":
            raise problem(
                "containers cannot run builds of this machine", "bin", hint="put them in an --image"
            )
        if self.wal_disks and (not self.disks or not self.traits.has_servers or self.runtime != "netns"):
            raise problem("needs disks=on, PostgreSQL servers and the runtime netns", "wal_disks")
        if self.hostnames != "off" and not (self.traits.has_hostnames and self.runtime == "netns"):
            able = " or ".join(systems_with(lambda traits: traits.has_hostnames))
            raise problem(f"needs {able} and the runtime netns", "hostnames")
        for key in self.sections:
            if key in self.__dataclass_fields__:
                raise PluginError(
                    f"the section {key} of {self.system} has the name of one of Outlast's settings"
                )
            if check := SECTIONS[key].check:
                check(self)
        if is_adopted(self.system):
            return  # where its nodes are is not for us to say
        check_addresses(self.subnet, located)
        ports = collect_ports(self.ports, located)
        addresses = place_members(self.subnet, self.members(), self.virtual_address())
        for group in _GROUPS:
            placed = tuple(
                dataclasses.replace(member, address=addresses[member.name], port=ports.get(member.name))
                for member in getattr(self, group)
            )
            object.__setattr__(self, group, placed)
        object.__setattr__(self, "ports", ports)

    @property
    def traits(self) -> SystemTraits:
        """What its system declares."""
        return traits_of(self.system)

    def _located(self) -> list[tuple[Path, NodeSpec | ServiceSpec]]:
        return [((group, at), member) for group in _GROUPS for at, member in enumerate(getattr(self, group))]

    def members(self) -> tuple[NodeSpec | ServiceSpec, ...]:
        """Return all that has a host of its own: nodes, then DCS, then services."""
        return (*self.nodes, *self.dcs, *self.services)

    def primary(self) -> NodeSpec:
        """Return the node that starts as primary."""
        return next(node for node in self.nodes if node.role == "primary")

    def spare_addresses(self) -> Iterator[str]:
        """Yield the subnet's addresses that no member has, in order: for clients, proxies and added nodes."""
        return spare_addresses(self.subnet, self.members(), self.virtual_address())

    def virtual_address(self) -> str | None:
        """Return the address that moves between members, if its system has one."""
        return self.traits.virtual_address(self) if self.traits.virtual_address else None


def preferred_nodes(spec: ClusterSpec) -> tuple[NodeSpec, ...]:
    """Return the nodes of ``prefer_zone``; none without that setting."""
    return tuple(node for node in spec.nodes if node.name in spec.zones.get(spec.prefer_zone or "", ()))


def with_node(spec: ClusterSpec, node: NodeSpec) -> ClusterSpec:
    """Return a cluster with a node more, given an address when it has none. Raises pydantic.ValidationError."""
    return dataclasses.replace(spec, nodes=(*spec.nodes, node))


def without_node(spec: ClusterSpec, name: str, primary: str) -> ClusterSpec:
    """Return a cluster without a node and its ports; primary starts as the primary where that was the node."""
    left = tuple(node for node in spec.nodes if node.name != name)
    if all(node.role != "primary" for node in left):
        left = tuple(
            dataclasses.replace(node, role="primary") if node.name == primary else node for node in left
        )
    ports = {key: port for key, port in spec.ports.items() if key.split("/")[0] != name}
    zones = {
        zone: tuple(other for other in names if other != name)
        for zone, names in spec.zones.items()
        if names != (name,)
    }
    links = {ends: link for ends, link in spec.links.items() if ends in link_ends(zones)}
    prefer_zone = spec.prefer_zone if any(node.name != name for node in preferred_nodes(spec)) else None
    return dataclasses.replace(
        spec, nodes=left, ports=ports, zones=zones, links=links, prefer_zone=prefer_zone
    )


def _check_names(located: Sequence[tuple[Path, NodeSpec | ServiceSpec]]) -> None:
    seen: set[str] = set()
    for path, member in located:
        if member.name in seen:
            raise problem(f"the name {member.name!r} is taken", *path, "name")
        seen.add(member.name)


def _check_sync(spec: ClusterSpec) -> None:
    count, adapts = spec.sync_standbys, spec.traits.adapts_sync
    if count == 1 and spec.sync_strict is None:
        return
    key = "sync_standbys" if count > 1 else "sync_strict"
    if not spec.traits.has_servers and not is_adopted(spec.system):
        raise problem(f"{spec.system} has no synchronous standbys", key)
    if spec.sync == "off":
        raise problem("has no effect with sync=off", key, hint="set sync, or remove this setting")
    if spec.sync != "quorum" and spec.sync_strict not in (None, spec.sync == "strict"):
        raise problem(f"contradicts sync={spec.sync}", "sync_strict", hint="it belongs with sync=quorum")
    if adapts or is_adopted(spec.system):
        return
    if spec.sync == "quorum" and spec.sync_strict is False:
        raise problem(f"the quorum of {spec.system} is always strict", "sync_strict")
    standbys = sum(node.role != "read-only" for node in spec.nodes) - 1
    if count > max(standbys, 1):
        raise problem(
            f"commits cannot wait for {count} standbys in a cluster that has {standbys}",
            "sync_standbys",
            hint="add nodes; read-only nodes do not count",
        )


def _check_roles(nodes: Sequence[NodeSpec]) -> None:
    primaries = [index for index, node in enumerate(nodes) if node.role == "primary"]
    if not primaries:
        raise problem("no node has the role primary", "nodes")
    if len(primaries) > 1:
        raise problem("a cluster starts with one primary, this is a second", "nodes", primaries[1], "role")


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)
