"""Imports haproxy.cfg: the PostgreSQL nodes in its backends, their cluster manager, health checks and timeouts.

Source: HAProxy configuration manual, "Proxies", "server and default-server options".
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.deployment.formats.addresses import LOOPBACK
from outlast._internal.deployment.formats.haproxy.parser import parse, read_sections
from outlast._internal.deployment.formats.haproxy.sections import (
    PATRONI_PORT,
    READ,
    READ_PATHS,
    WRITE,
    WRITE_PATHS,
    Section,
    Server,
)
from outlast._internal.deployment.model.haproxy import bound_ports, routes_of
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.haproxy_routing import (
    compare_entry,
    compare_ports,
    compare_servers,
    is_harmless_line,
    is_harmless_option,
    is_labs_check,
)
from outlast._internal.translate.listed_nodes import ListedServer, listed_nodes

_BALANCE: Final = ("roundrobin", "static-rr", "leastconn", "first", "source")
_SERVER_OPTIONS: Final = {
    **{name: name for name in ("inter", "fastinter", "downinter", "fall", "rise")},
    "maxconn": "server_maxconn",
    "on-marked-down": "shutdown_sessions",
}
_DEFAULTS: Final[Mapping[str, JsonValue]] = {
    "inter": "2s",
    "fall": 3,
    "rise": 2,
    "shutdown_sessions": False,
    **dict.fromkeys(("timeout_connect", "timeout_client", "timeout_server"), "0"),  # no timeout
}
_FOLLOWS: Final = {
    **dict.fromkeys(("fastinter", "downinter", "timeout_check"), "inter"),
    "timeout_queue": "timeout_connect",
}
"""If the HAProxy setting named by a key is unset, it takes the value of the setting that the key maps to."""
_LEFT_OUT: Final[Mapping[str, str]] = {
    **dict.fromkeys(
        ("log", "log-format", "log-tag", "user", "group", "chroot", "daemon", "pidfile"),
        "Outlast manages this setting in the lab",
    ),
    **dict.fromkeys(
        ("stats", "nbproc", "nbthread", "cpu-map", "ulimit-n", "external-check"),
        "Outlast manages this setting in the lab",
    ),
    **dict.fromkeys(
        ("acl", "use_backend", "tcp-request", "http-request"),
        "routing rules are not imported; the lab has one port for the primary and one for the standbys",
    ),
    "maxconn": "the lab uses only the global maxconn limit",
    "bind": "the lab's HAProxy has its own ports for writes, reads and statistics",
}
_DCS_PORTS: Final = (2181, 2379, 8500)
_LAST_WINS: Final = {"mode": 1, "retries": 1, "maxconn": 1, "timeout": 2, "option": 2}
"""The keywords for which a later line overrides an earlier line that has the same setting.

Each value is the number of leading words that name the setting, such as 2 for ``timeout client``.
"""
_NOT_NODES: Final = {
    "other": "the servers in this backend are not PostgreSQL servers",
    "pooler": "the servers in this backend are poolers or proxies, so they are not imported as nodes",
    "unknown": "these servers have no PostgreSQL port, name or health check, so they are not imported as nodes",
}

Setting = tuple[str, JsonValue, At]


class HaproxyImporter:
    """Reads an haproxy.cfg."""

    name = "haproxy"
    rank = 60

    def fits(self, source: Source) -> bool:
        """Return whether the file has an HAProxy section header."""
        header = r"^[ \t]*((listen|backend|frontend)[ \t]+[\w\"']|(global|defaults)[ \t\r]*$)"
        return re.search(header, source.text, re.M) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Import the servers of PostgreSQL backends as nodes, and their checks and timeouts for the lab's HAProxy."""
        self.read_together([source], draft)

    def read_together(self, sources: Sequence[Source], draft: Draft) -> None:
        """Import each file that has a database backend.

        The other files, such as one with only a ``defaults`` section, are read together with each database file.
        HAProxy combines files in the same way if it gets several ``-f`` options.
        """
        alone = {source: read_sections(source) for source in sources}
        mains = [
            source
            for source, sections in alone.items()
            if any(section.servers and section.leads_to in ("postgresql", "pooler") for section in sections)
        ]
        for main in mains or sources[:1]:
            sections: list[Section] = []
            for source in sources:
                if source is main or source not in mains:
                    sections += read_sections(source, sections)
            with draft.copy_of(self.name, At(main.file, None, "")):
                self._take(main, [section for section in sections if not section.is_disabled], draft)
            for section in sections:
                if section.is_disabled:
                    draft.leave_out(section.at, "the section is disabled", harmless=True)
        for source in sources:
            for at in parse([source]).guesses:
                draft.warn(
                    at, "the condition depends on HAProxy's environment, so its likelier outcome was read"
                )

    def _take(self, source: Source, sections: Sequence[Section], draft: Draft) -> None:
        backends = _backends(draft, source, sections)
        draft.service("haproxy", "haproxy", backends[0].at)
        if backends[0].leads_to == "postgresql":
            _take_nodes(draft, backends)
        _claim(draft, backends)
        if backends[0].role == WRITE:
            compare_entry(draft, backends[0], _frontends(backends[0], sections))
            compare_ports(draft, _frontends(backends[0], sections), sections)
        else:
            draft.differ(
                backends[0].at,
                "no backend of HAProxy leads to the primary",
                "the lab's HAProxy has one",
                replaces="routing",
            )
        ports: dict[str, Section] = {}
        for backend in backends:
            if ports.setdefault(backend.role, backend) is backend:
                _take_port(draft, backend, _frontends(backend, sections))
            else:
                draft.leave_out(
                    backend.at,
                    f"the lab's HAProxy has only one port for {_purpose(backend)}",
                    harmless=backend.role == READ,
                )
        _take_settings(draft, list(ports.values()), sections)
        _note_the_rest(draft, sections, backends)


def _purpose(backend: Section) -> str:
    return "writes" if backend.role == WRITE else "reads"


def _frontends(backend: Section, sections: Sequence[Section]) -> list[Section]:
    """Return the sections that accept a backend's clients."""
    return [
        section
        for section in sections
        if section.kind in ("frontend", "listen")
        if section is backend or any(line.words[1] == backend.name for line in routes_of(section))
    ]


def _backends(draft: Draft, source: Source, sections: Sequence[Section]) -> list[Section]:
    """Return the backends of the cluster to import, those for writes first."""
    proxies = [section for section in sections if section.kind in ("listen", "backend") and section.servers]
    databases = [proxy for proxy in proxies if proxy.leads_to == "postgresql"]
    poolers = [proxy for proxy in proxies if proxy.leads_to == "pooler"]
    if not databases and not poolers:
        raise At(source.file, None, "").error(
            "no backend has a PostgreSQL port, name or health check"
            if proxies
            else "the file lists no servers",
            hint="add a server line for each node, and `option pgsql-check` to their backend",
        )
    chosen = _cluster(draft, databases) if databases else poolers
    for proxy in proxies:
        if proxy.leads_to in _NOT_NODES:
            is_dcs = any(server.port in _DCS_PORTS for server in proxy.servers)
            draft.leave_out(
                proxy.at, _NOT_NODES[proxy.leads_to], harmless=proxy.leads_to == "other" and not is_dcs
            )
            if proxy.leads_to == "unknown" or not databases:
                draft.warn(proxy.at, _NOT_NODES[proxy.leads_to])
    return sorted(chosen, key=lambda proxy: (proxy.role != WRITE, not proxy.asks_patroni))


def _places(backend: Section) -> set[tuple[str, int]]:
    """Return the (host, port) pairs of a backend's servers and health checks.

    Two backends that have a pair in common share a server.
    """
    return {
        (server.database_host, port)
        for server in backend.servers
        for port in (server.port or 5432, backend.check_port(server))
        if port is not None
    }


def _cluster(draft: Draft, backends: Sequence[Section]) -> list[Section]:
    """Return the backends of the cluster to import. Backends that share a server belong to the same cluster."""
    groups: list[list[Section]] = []
    for backend in backends:
        joined = [group for group in groups if any(_places(backend) & _places(other) for other in group)]
        groups = [group for group in groups if group not in joined]
        groups.append([*(other for group in joined for other in group), backend])
    writable = [group for group in groups if any(backend.role == WRITE for backend in group)]
    # If fewer than two groups take writes, there is only one cluster, even if there are several groups. For example,
    # a read backend that lists only standbys shares no server with the write backend.
    if len(writable) < 2:
        return list(backends)
    named = {next(backend.name for backend in group if backend.role == WRITE): group for group in writable}
    hosts = {host for node in draft.nodes for host in node.hosts}
    known = [
        name
        for name, group in named.items()
        if any(server.database_host in hosts for backend in group for server in backend.servers)
    ]
    if len(known) > 1:  # clusters on the same hosts differ in their ports
        places = {
            (host, port)
            for node in draft.nodes
            for host in node.hosts
            for port in (*node.ports, node.api_port)
        }
        known = [name for name in known if any(_places(backend) & places for backend in named[name])]
    if len(known) == 1 and draft.options.cluster not in named:
        name = known[0]
    elif all(
        len({server.host for backend in group for server in backend.servers}) == 1 for group in groups
    ) and all(_is_known(group, hosts) for group in groups):
        # Each backend is a port for one node of the cluster that the other files describe.
        return list(backends)
    else:
        name = draft.select({name: group[0].at for name, group in named.items()})
    for group in groups:
        if group is not named[name]:
            say = draft.leave_out if group in writable else draft.warn
            say(
                group[0].at,
                f"the servers in this backend are not treated as part of the cluster behind {name}",
                harmless=group in writable,
            )
    return named[name]


def _is_known(group: Sequence[Section], hosts: set[str]) -> bool:
    return all(server.database_host in hosts for backend in group for server in backend.servers)


def _take_nodes(draft: Draft, backends: Sequence[Section]) -> None:
    lists: list[list[ListedServer]] = []
    for backend in backends:
        if template := backend.last("server-template"):
            if draft.nodes and not lists:
                draft.leave_out(template.at, "the nodes are taken from the other files")
                continue
            draft.assume(Fact.NODES, "one node for each server-template slot", template.at)
            if draft.options.nodes is None:
                draft.warn(
                    template.at,
                    "DNS may return fewer servers than server-template has slots; set the node count with --nodes",
                )
        lists.append([_listed(backend, server) for server in backend.servers])
    known = {node.name: set(node.hosts) for node in draft.nodes}
    nodes = listed_nodes(draft, lists)
    for server, node in nodes.items():
        draft.accept(server.at, f"the node {node.name} is imported", key=("nodes", node.name))
    first = backends[0]
    if first.role == WRITE and not first.last("server-template"):
        compare_servers(
            draft, first, [(server, nodes[_listed(first, server)]) for server in first.servers], known
        )
    if (
        first.role == READ
        and first.path is None
        and len(draft.nodes) == len({id(node) for node in nodes.values()})
    ):
        _add_primary(draft, first, list(nodes))
    if pooled := [server for server in first.servers if server.is_pooler]:
        draft.warn(
            pooled[0].at,
            "the lab's HAProxy connects to PostgreSQL directly, not through this pooler",
            replaces="routing",
        )
    active = [server for server in first.servers if "backup" not in server.options]
    is_fixed = first.role == WRITE and first.path is None and len(active) == 1
    writer = nodes.get(_listed(first, active[0])) if is_fixed else None
    if writer is not None and not any(node.role == "primary" for node in draft.nodes):
        writer.role = "primary"
        draft.assume(Fact.ROLES, "the only server that receives writes is the primary", active[0].at)


def _add_primary(draft: Draft, backend: Section, servers: Sequence[ListedServer]) -> None:
    """Mark or add a primary, for a configuration whose first backend is a fixed list of standbys."""
    if any(node.role == "primary" for node in draft.nodes):
        return
    named = next(
        (server for server in servers if re.search("primary|master", server.name + server.host)), None
    )
    if named is not None:
        draft.node(named.name, named.host, named.port, named.at).role = "primary"
        draft.assume(Fact.ROLES, "inferred from the server names", named.at)
        return
    draft.node("", "", None, backend.at).role = "primary"
    draft.assume(Fact.NODES, "the listed standbys plus one primary", backend.at)
    draft.warn(
        backend.at, "the name of this backend suggests that it lists only standbys, so a primary is added"
    )


def _listed(backend: Section, server: Server) -> ListedServer:
    is_own_port = not server.is_pooler or server.host in LOOPBACK
    port = (server.port or 5432) if is_own_port else None
    is_shared = sum(other.database_host == server.database_host for other in backend.servers) > 1
    return ListedServer(server.at, server.name, server.database_host, server.port if is_shared else port)


def _claim(draft: Draft, backends: Sequence[Section]) -> None:
    """Infer the cluster manager from the health checks.

    A check that queries Patroni's REST API suggests Patroni. Without such a check or any other evidence, assume
    plain streaming replication.
    """
    for backend in backends:
        if backend.asks_patroni and backend.check is not None:
            is_only_evidence = not draft.claims
            draft.claim("patroni", 6, backend.check.at)
            if is_only_evidence and draft.system == "patroni":
                draft.warn(
                    backend.check.at,
                    "no Patroni configuration was found, so the lab uses Patroni's defaults, such as use_pg_rewind "
                    "off; import your patroni.yml too",
                )
            if is_only_evidence and PATRONI_PORT in map(backend.check_port, backend.servers):
                draft.read(Fact.MANAGER, backend.check.at)
            return
    at = backends[0].check.at if backends[0].check else backends[0].at
    if not draft.claims:
        draft.claim("streaming", 2, at)
        if backends[0].path is not None:
            draft.unknown(Fact.MANAGER, "the health check is served by an unknown program", at)


def _take_port(draft: Draft, backend: Section, frontends: Sequence[Section]) -> None:
    draft.accept(backend.at, f"used as the lab's port for {_purpose(backend)}")
    purpose = "" if backend.role == WRITE else "/read"
    draft.binds |= {bound.port: purpose for frontend in frontends for bound in bound_ports(frontend)}
    for line in (line for frontend in frontends for line in frontend.all("bind")):
        draft.change(
            line.at,
            f'the lab uses a free port on 127.0.0.1, unless you set ports: {{"haproxy{purpose}": PORT}}',
            harmless=True,
        )
    at = backend.check.at if backend.check else backend.at
    kind = backend.check.words[1] if backend.check else "a plain TCP check"
    is_patroni = backend.asks_patroni and not backend.is_inverted
    is_checked = any({"check", "track"} & server.options.keys() for server in backend.servers)
    if is_checked and is_patroni and backend.endpoint in (*WRITE_PATHS, *READ_PATHS):
        draft.take(at, ("haproxy", backend.role), backend.path)
    elif is_checked and is_patroni and not backend.endpoint and backend.role == WRITE:
        draft.accept(at, "Patroni treats / the same as /primary")
    else:
        draft.change(at, "the lab's HAProxy checks each node's role over HTTP", harmless=backend.role == READ)
        if backend.role != WRITE:
            return
        if not is_checked:
            draft.warn(
                at,
                "this write backend has no health check, but the lab's HAProxy always routes writes to the primary",
                replaces="routing",
            )
        elif backend.path is None or (backend.asks_patroni and backend.endpoint not in READ_PATHS):
            draft.warn(
                at,
                f"{backend.path or kind} may not distinguish a primary from a standby, but the lab's HAProxy sends "
                "writes only to the primary",
                replaces="routing",
            )
        elif not any(map(backend.check_port, backend.servers)):
            draft.warn(
                at,
                "this HTTP check goes to the database's own port, but the lab's asks for the node's role",
                replaces="routing",
            )
        else:
            draft.warn(
                at, "the lab replaces this health check service with its own role check", replaces="routing"
            )


def _number(text: str) -> JsonValue:
    return int(text) if re.fullmatch("[0-9]{1,9}", text) else text


def _settings(backend: Section, frontends: Sequence[Section]) -> Iterator[Setting]:
    """Yield the settings of a backend, its frontend and its servers, named as in Outlast's cluster file."""
    for name in ("connect", "check", "queue", "client", "server"):
        holder = frontends[0] if name == "client" and frontends else backend
        tunnel = backend.last("timeout", "tunnel") if name in ("client", "server") else None
        if (line := tunnel or holder.last("timeout", name)) and len(line.words) == 3:
            yield f"timeout_{name}", line.words[2], line.at
    if line := backend.last("retries"):
        yield "retries", _number(line.words[-1]), line.at
    if (line := backend.last("balance")) and line.words[-1] in _BALANCE:
        yield "balance", line.words[-1], line.at
    for server in backend.servers:
        for option, name in _SERVER_OPTIONS.items():
            if option in server.options:
                text, at = server.options[option]
                if option == "on-marked-down":
                    yield name, text == "shutdown-sessions", at
                elif option != "maxconn" or text != "0":
                    yield name, text if option.endswith("inter") else _number(text), at


def _take_settings(draft: Draft, backends: Sequence[Section], sections: Sequence[Section]) -> None:
    """Import the settings of the first backend, because the lab's HAProxy has one set of settings for all ports.

    The exception is ``balance``, for which the read backend's value is preferred.
    """
    first, *others = (list(_settings(backend, _frontends(backend, sections))) for backend in backends)
    rest = [setting for settings in others for setting in settings]
    chosen: dict[str, JsonValue] = {}
    for name, value, at in (*(setting for setting in rest if setting[0] == "balance"), *first):
        if chosen.setdefault(name, value) == value:
            draft.take(at, ("haproxy", name), value)
        elif name != "balance":
            draft.warn(at, f"all servers in the lab use {name} {shown(chosen[name])}, not {shown(value)}")
    for name, value, at in rest:
        if chosen.get(name) == value:
            draft.accept(at, f"haproxy.{name}: {shown(value)}", key=("haproxy", name))
        else:
            draft.leave_out(
                at,
                f"{name} {shown(value)}: the lab's read port uses the same settings as its write port",
                harmless=True,
            )
    effective = {**_DEFAULTS, **chosen}
    for name, value in {**_DEFAULTS, **{name: effective[other] for name, other in _FOLLOWS.items()}}.items():
        draft.default(("haproxy", name), value, "HAProxy's default")
    for option, name in _SERVER_OPTIONS.items():
        if name not in chosen:
            continue
        for server in backends[0].servers:
            if option not in server.options and chosen[name] != _DEFAULTS.get(name):
                draft.differ(
                    server.at, f"{option} is set only for other servers", "the lab sets it for all servers"
                )
    for backend, server in ((owner, listed) for owner in backends for listed in owner.servers):
        for option, (text, at) in server.options.items():
            if option not in (*_SERVER_OPTIONS, "check", "port", "addr"):
                draft.leave_out(
                    at,
                    f"{shown(f'{option} {text}')}: not supported by the lab's HAProxy",
                    harmless=backend.role == READ or is_harmless_option(option, text),
                )


def _note_the_rest(draft: Draft, sections: Sequence[Section], backends: Sequence[Section]) -> None:
    noted = {note.at for note in draft.notes}
    writing = [backends[0], *_frontends(backends[0], sections)]
    # Collect the lines that apply to writes. Skip a line if a later line overrides it.
    applying = {
        line.at
        for section in (*writing, *(section for section in sections if section.kind == "global"))
        for line in section.all()
        if line.words[0] not in _LAST_WINS or line is section.last(*line.words[: _LAST_WINS[line.words[0]]])
    }
    for section in sections:
        is_used = section in backends or section.kind in ("global", "defaults", "frontend")
        for line in section.lines:
            word = line.words[0]
            if line.at in noted:
                continue
            if word == "bind" and any(line.words[0] == "stats" for line in section.lines):
                draft.binds |= {bound.port: "/stats" for bound in bound_ports(section)}
            if section.kind == "global" and word == "maxconn" and line.words[-1].isdecimal():
                draft.take(line.at, ("haproxy", "maxconn"), _number(line.words[-1]))
            elif not is_used:
                draft.leave_out(
                    line.at,
                    f"part of {section.kind} {section.name}, which the lab does not have",
                    harmless=True,
                )
            elif is_labs_check(line):
                draft.accept(
                    line.at, "the lab's health check marks a node as down unless it returns HTTP 200"
                )
            elif line.words == ["mode", "tcp"] or word in ("default_backend", "default-server"):
                draft.accept(line.at, "the lab uses the same setting")
            else:
                draft.leave_out(
                    line.at,
                    _LEFT_OUT.get(word, "the lab's HAProxy does not have this setting"),
                    harmless=line.at not in applying or is_harmless_line(line),
                )
