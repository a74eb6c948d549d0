"""HAProxy's effective settings, as far as they concern one cluster. Source: its manual, check.c and server.c."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.deployment.formats.haproxy.parser import (
    HaproxyReading,
    loaded_files,
    parse_all,
)
from outlast._internal.deployment.formats.haproxy.sections import (
    READ,
    WRITE,
    WRITE_PATHS,
    Line,
    Section,
    Server,
)
from outlast._internal.deployment.formats.haproxy.words import seconds_of, split_address
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.haproxy_cluster import ClusterEndpoints
from outlast._internal.deployment.releases import is_older
from outlast._internal.deployment.services import HostService, haproxy_arguments

_INTER_S: Final = 2.0
_COUNTS: Final = {"rise": 2, "fall": 3}
_EVERYWHERE: Final = ("*", "0.0.0.0")


def setting_at(place: At, value: object = None, *, is_certain: bool = True) -> FileSetting:
    """Return a line of haproxy.cfg as a setting."""
    return FileSetting("haproxy", place.file, place.line, (place.key,), value, is_certain)


@dataclass(frozen=True, slots=True)
class CheckTiming:
    """When HAProxy checks a server, and how many checks in a row change its state."""

    inter_s: float
    fastinter_s: float
    downinter_s: float
    rise: int
    fall: int

    @classmethod
    def of(cls, server: Server) -> CheckTiming:
        """Return a server's check timing. A missing or invalid option gets HAProxy's default."""
        inter_s = seconds_of(server.option("inter")) or _INTER_S
        return cls(
            inter_s=inter_s,
            fastinter_s=seconds_of(server.option("fastinter")) or inter_s,
            downinter_s=seconds_of(server.option("downinter")) or inter_s,
            rise=_count(server, "rise"),
            fall=_count(server, "fall"),
        )

    @property
    def time_to_mark_up_s(self) -> float:
        """The longest time until HAProxy marks a new primary as up. ``fastinter`` applies after the first success."""
        return round(self.downinter_s + (self.rise - 1) * self.fastinter_s, 6)

    @property
    def time_to_mark_down_s(self) -> float:
        """The longest time until HAProxy marks a demoted primary as down."""
        return round(self.inter_s + (self.fall - 1) * self.fastinter_s, 6)


def _count(server: Server, option: str) -> int:
    stated = server.option(option)
    return int(stated) if re.fullmatch("0*[1-9][0-9]{0,8}", stated) else _COUNTS[option]


@dataclass(frozen=True, slots=True)
class BoundPort:
    """A TCP port on which a frontend listens. ``host`` is "" for all of the host's IPv4 addresses."""

    line: Line
    host: str
    port: int


def bound_ports(section: Section) -> Iterator[BoundPort]:
    """Yield the TCP ports on which a section accepts clients."""
    for line in section.all("bind"):
        for address in "".join(line.words[1:2]).split(","):
            host, port = split_address(address)
            if port is not None:
                yield BoundPort(line, "" if host in _EVERYWHERE else host, port)


def routes_of(section: Section) -> list[Line]:
    """Return the lines with which a frontend names its backends."""
    lines = [*section.all("use_backend"), section.last("default_backend")]
    return [line for line in lines if line and line.words[1:]]


@dataclass(eq=False)
class HaproxyBackend:
    """A backend that leads to the cluster.

    Attributes:
        frontends: The sections that route clients to this backend. A ``listen`` section is its own frontend.
        asks_for_primary: Whether the health check requests an endpoint at which only the primary answers with
            200.
    """

    section: Section
    frontends: list[Section]
    asks_for_primary: bool

    @property
    def name(self) -> str:
        """The backend's name."""
        return self.section.name

    @property
    def servers(self) -> list[Server]:
        """The backend's servers. There is at least one."""
        return self.section.servers

    @property
    def leads_to_pgpool(self) -> bool:
        """Whether the servers are instances of Pgpool-II, which find the primary themselves."""
        return all(
            "pgpool" in f"{server.name} {server.host}".lower() or server.port == 9999
            for server in self.servers
        )

    @property
    def selects_primary(self) -> bool:
        """Whether only the primary passes the backend's check."""
        return self.asks_for_primary and not self.section.is_inverted

    @property
    def is_meant_for_reads(self) -> bool:
        """Whether the backend's name suggests reads, excluding names such as ``read_write``."""
        return self.section.is_named_for_reads and "write" not in self.name.lower()

    @property
    def closes_sessions(self) -> bool:
        """Whether every server has ``on-marked-down``, which closes its sessions when the server is marked down."""
        return all("on-marked-down" in server.options for server in self.servers)

    @cached_property
    def ports(self) -> list[BoundPort]:
        """The frontend ports that lead to this backend."""
        return [port for frontend in self.frontends for port in bound_ports(frontend)]

    @property
    def time_to_mark_up_s(self) -> float:
        """The longest time until HAProxy marks a newly promoted server of this backend as up."""
        return max(CheckTiming.of(server).time_to_mark_up_s for server in self.servers)

    @property
    def time_to_drop_primary_s(self) -> float:
        """How long a read backend may keep using a promoted standby, or 0 if the backend also accepts the primary."""
        if self.section.endpoint.startswith("read-only"):
            return 0
        return max(CheckTiming.of(server).time_to_mark_down_s for server in self.servers)


@dataclass(eq=False)
class HaproxyConfig:
    """The configuration of one HAProxy.

    The files may have ``.if`` conditions that Outlast cannot evaluate. An instance then describes one possible
    outcome, which is one choice of true or false for each such condition.

    Attributes:
        alternatives: The configurations that result from the other possible outcomes of those ``.if`` conditions.
        has_all_alternatives: False if the ``.if`` conditions have too many outcomes for ``alternatives`` to list
            them all.
    """

    service: HostService
    reading: HaproxyReading
    cluster: ClusterEndpoints
    is_standby_cluster: bool = False
    alternatives: Sequence[HaproxyConfig] = field(default=(), repr=False)
    has_all_alternatives: bool = True

    @property
    def sources(self) -> tuple[Source, ...]:
        """The configuration files, in the order in which HAProxy loads them."""
        return _sources_of(self.service)

    @cached_property
    def sections(self) -> list[Section]:
        """The sections of all of HAProxy's files, without the disabled ones."""
        return [section for section in self.reading.sections if not section.is_disabled]

    @cached_property
    def frontends(self) -> list[Section]:
        """The ``frontend`` and ``listen`` sections, including those that do not lead to this cluster."""
        return [section for section in self.sections if section.kind in ("frontend", "listen")]

    @cached_property
    def ports(self) -> list[BoundPort]:
        """All TCP ports on which HAProxy accepts clients, including those that do not lead to this cluster."""
        return [port for frontend in self.frontends for port in bound_ports(frontend)]

    @cached_property
    def backends(self) -> list[HaproxyBackend]:
        """The backends that lead to this cluster."""
        return [self._backend(section) for section in self.cluster.own_backends(self.sections)]

    @cached_property
    def write_backends(self) -> list[HaproxyBackend]:
        """The backends for this cluster's writes.

        These are the backends whose check selects the primary. If there are none, the backends that seem
        intended for writes are used instead.
        """
        return [backend for backend in self.backends if backend.selects_primary] or [
            backend
            for backend in self.backends
            if backend.section.is_named_for_writes
            or (backend.section.role == WRITE and not self.is_for_one_node(backend))
            or (len(self.backends) == 1 and not backend.is_meant_for_reads)
        ]

    @property
    def read_backends(self) -> list[HaproxyBackend]:
        """The backends that take this cluster's reads."""
        return [
            backend
            for backend in self.backends
            if backend.section.role == READ and backend not in self.write_backends
        ]

    def is_for_one_node(self, backend: HaproxyBackend) -> bool:
        """Return whether a backend intentionally lists only one server.

        That is assumed in two cases. In the first, another write backend also lists a single server, on a different
        host. In the second, this backend's check does not ask for the primary, and a write backend with several
        servers exists. It is never assumed if this backend's name suggests writes.
        """
        if len(backend.servers) > 1 or backend.section.is_named_for_writes:
            return False
        for other in self.backends:
            if other.section.role != WRITE:
                continue
            if len(other.servers) > 1:
                if not backend.asks_for_primary:
                    return True
            elif other.servers[0].host != backend.servers[0].host:
                return True
        return False

    @property
    def write_backend(self) -> HaproxyBackend | None:
        """The backend through which clients write. If there are several, the first that has a frontend port is used."""
        return min(self.write_backends, key=lambda backend: not backend.ports, default=None)

    @property
    def entry_backend(self) -> HaproxyBackend | None:
        """The backend that most likely takes writes, among those that have a frontend port, or None.

        Unlike ``write_backend``, it may be a backend whose servers were not recognised as PostgreSQL.
        """
        unknown = [
            self._backend(section)
            for section in self.sections
            if section.servers and section.leads_to == "unknown"
        ]
        others = sorted([*self.backends, *unknown], key=lambda backend: backend.section.role != WRITE)
        return next((backend for backend in (*self.write_backends, *others) if backend.ports), None)

    @property
    def time_to_mark_up_s(self) -> float:
        """The longest time until HAProxy marks a new primary as up."""
        return max((backend.time_to_mark_up_s for backend in self.write_backends or self.backends), default=0)

    @cached_property
    def has_all_files(self) -> bool:
        """Whether the review has read every file that HAProxy loads.

        If the user's unit names files, all of them must exist. Otherwise, all drop-in files must have been read.
        """
        host, arguments = self.service.host, haproxy_arguments(self.service.unit, self.service.argv)
        if self.service.has_own_unit and arguments:
            return all(loaded_files([argument], host.files) for argument in arguments)
        # Some distributions' units also load a drop-in directory such as /etc/haproxy/conf.d.
        return set(host.matching("*haproxy*.d/*.cfg")) <= set(self.service.more_configs)

    def is_older_than(self, version: str) -> bool:
        """Return whether HAProxy is known to be older than ``version``. An unknown version counts as current."""
        stated = self.service.host.versions.get("haproxy", "")
        return bool(stated) and is_older(stated, version)

    def _backend(self, section: Section) -> HaproxyBackend:
        frontends = [
            frontend
            for frontend in self.frontends
            if frontend is section or any(line.words[1] == section.name for line in routes_of(frontend))
        ]
        return HaproxyBackend(section, frontends, self._asks_for_primary(section))

    def _asks_for_primary(self, backend: Section) -> bool:
        """Return whether a backend's health check asks for the primary.

        Patroni looks for the words in ``WRITE_PATHS`` anywhere in the path, and treats ``/`` as ``/primary``.
        """
        if backend.path is None or ("standby" in backend.endpoint and not self.is_standby_cluster):
            return False
        return not backend.endpoint or any(path in backend.endpoint for path in WRITE_PATHS)


def haproxy_of(service: HostService, cluster: ClusterEndpoints, *, is_standby_cluster: bool) -> HaproxyConfig:
    """Return the configuration of an HAProxy service.

    For ``.if`` conditions that cannot be evaluated, the most likely outcome is used. The result's ``alternatives``
    hold the other outcomes.
    """
    host = service.host
    variables = service.unit.environment(host.text)
    readings, are_all = parse_all(_sources_of(service), variables, host.versions.get("haproxy", ""))
    first, *others = (HaproxyConfig(service, reading, cluster, is_standby_cluster) for reading in readings)
    first.alternatives, first.has_all_alternatives = others, are_all
    return first


def _sources_of(service: HostService) -> tuple[Source, ...]:
    return tuple(
        service.host.files[path].as_written for path in (service.config, *service.more_configs) if path
    )
