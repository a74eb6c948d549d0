"""``Draft``: the evidence that readers collect about one cluster.

Settings
    ``take(at, key, value, precedence=…)`` records a value that a file states. A higher ``Precedence`` replaces a
    lower one, in any order of reading. If equal sources disagree, the import fails for ``name``, ``sync``,
    ``version`` and timing, and warns for other keys. So resolve "the last line wins" before you call it.
    ``default(key, value, reason)`` records the real program's default, which holds unless a file states the key.

Facts
    The report derives the six facts from the final cluster. ``take``, ``claim`` and ``node`` make a fact *read*, and
    ``default`` makes it *assumed*. Call ``read``, ``assume`` or ``unknown`` only where that would be wrong or absent.
    ``unknown`` yields to a value that a file states, so also ``warn`` if something unseen may override that value.

Manager
    ``claim(system, strength, at)``: 8 or more for a manager's own configuration or container, 5 to 7 for a proxy that
    implies it, less for a guess. The strongest claim wins. A tie or two claims of 8 or more fail the import, as does
    having no claim. ``unsupported_manager(name, at)`` fails it too. ``--system`` settles all of these.

Messages
    ``accept``, ``change`` and ``leave_out`` add notes, shown with ``-v``. ``warn`` is always shown: use it when the lab
    may behave differently in a failure. ``select(clusters)`` picks one of several clusters by ``--cluster``, or fails.
    For any other conflict, raise ``at.error(…, hint=…)`` and name the option that settles it; see ``options``.

Nodes are matched by address and name, so a patroni.yml, a server of haproxy.cfg and a container can be one node.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from pydantic import JsonValue

from outlast.config.document import Document, Place
from outlast.config.formats.base import Path
from outlast.config.importers.base import Action, At, ImportNote, shown
from outlast.plugins.postgres.importers.evidence import (
    Basis,
    Caveat,
    Evidence,
    Fact,
    ImportOptions,
    Precedence,
)
from outlast.plugins.postgres.importers.machine import Machine
from outlast.plugins.postgres.servers.access import own_rules

NODES_DEFAULT: Final = 3
"""Nodes of a cluster of which only one is described: a file of one node serves as the form of all."""

SUBNET: Final = "172.28.0.0/24"
"""Of a cluster whose files name no addresses: a ClusterSpec's own."""

LOOPBACK: Final = ("localhost", "127.0.0.1", "::1", "0.0.0.0", "")
CLUSTER_NAME_MAX: Final = 42
_NOT_A_NAME: Final = re.compile(r"[^A-Za-z0-9_-]+")
_PREFIX_MIN, _PREFIX_MAX = 16, 24


@dataclass(slots=True)
class DraftNode:
    """A node so far. hosts: how files call its host; ports: where its server listens there; address: IPv4, if known."""

    name: str
    at: At
    hosts: set[str] = field(default_factory=set)
    ports: set[int] = field(default_factory=set)
    role: str | None = None
    priority: int | None = None
    tags: dict[str, JsonValue] = field(default_factory=dict)

    @property
    def address(self) -> str | None:
        """Its IPv4 address, when a file says it."""
        return next((host for host in sorted(self.hosts) if is_address(host)), None)


@dataclass(slots=True)
class Draft:
    """What is known of the cluster so far. claims: of systems, by strength. binds: what HAProxy's ports are for, as the
    part of a published port's name after the service's. without_servers: the place in a file that ought to name servers
    and names none, which is an error unless another file does."""

    machine: Machine
    notes: list[ImportNote] = field(default_factory=list)
    nodes: list[DraftNode] = field(default_factory=list)
    dcs: dict[str, At] = field(default_factory=dict)
    services: dict[str, tuple[str, At]] = field(default_factory=dict)
    settings: dict[Path, tuple[JsonValue, At]] = field(default_factory=dict)
    claims: dict[str, tuple[int, At]] = field(default_factory=dict)
    renamed: dict[str, str] = field(default_factory=dict)
    binds: dict[int, str] = field(default_factory=dict)
    without_servers: At | None = None
    options: ImportOptions = field(default_factory=ImportOptions)
    warnings: list[Caveat] = field(default_factory=list)
    evidence: dict[Fact, list[Evidence]] = field(default_factory=dict)
    defaults: dict[Path, tuple[JsonValue, str]] = field(default_factory=dict)
    precedences: dict[Path, int] = field(default_factory=dict)
    disputed: dict[Path, tuple[JsonValue, At]] = field(default_factory=dict)
    unsupported: dict[str, At] = field(default_factory=dict)
    selected: bool = False

    def read(self, fact: Fact, at: At) -> None:
        """Record that a file states a fact."""
        self.evidence.setdefault(fact, []).append(Evidence(Basis.READ, at))

    def assume(self, fact: Fact, reason: str, at: At | None = None) -> None:
        """Record that a fact is inferred. The reason is a short phrase, such as "the image's default"."""
        self.evidence.setdefault(fact, []).append(Evidence(Basis.ASSUMED, at, reason))

    def unknown(self, fact: Fact, reason: str, at: At | None = None) -> None:
        """Record that a fact is decided somewhere unseen. The reason is a phrase, such as "set inside the image"."""
        self.evidence.setdefault(fact, []).append(Evidence(Basis.UNKNOWN, at, reason))

    def warn(self, at: At | None, text: str) -> None:
        """Add a warning, which is shown without ``-v`` and written into the cluster file."""
        self.warnings.append(Caveat(at, text))

    def default(self, to: Path, value: JsonValue, reason: str) -> None:
        """Set a key unless a file states it. The reason is a phrase, such as "HAProxy's default"."""
        self.defaults.setdefault(to, (value, reason))

    def unsupported_manager(self, name: str, at: At) -> None:
        """Record a cluster manager that no lab runs, such as Stolon. The user must then choose ``--system``."""
        self.unsupported.setdefault(name, at)

    def select(self, clusters: Mapping[str, At]) -> str:
        """Return which of a file's clusters to read. Raises ConfigError unless there is one or ``--cluster`` names it."""
        wanted, names = self.options.cluster, ", ".join(clusters)
        if wanted in clusters:
            self.selected = True
            return str(wanted)
        if len(clusters) == 1:
            return next(iter(clusters))
        at = list(clusters.values())[1]
        if wanted is None:
            raise at.error(
                f"describes {len(clusters)} clusters: {names}", hint="choose one with --cluster NAME"
            )
        raise at.error(f"has no cluster named {shown(wanted)}", hint=f"--cluster takes one of {names}")

    def note(self, at: At, action: Action, text: str) -> None:
        """Say what became of a line."""
        self.notes.append(ImportNote(at, action, text))

    def leave_out(self, at: At, why: str) -> None:
        """Say that a line has no place in the cluster file."""
        self.note(at, Action.LEFT_OUT, why)

    def change(self, at: At, text: str) -> None:
        """Say that a line became something else."""
        self.note(at, Action.CHANGED, text)

    def accept(self, at: At, text: str) -> None:
        """Say that a line holds in the lab too."""
        self.note(at, Action.TAKEN, text)

    def take(
        self,
        at: At,
        to: Path,
        value: JsonValue,
        text: str = "",
        why: str = "",
        *,
        precedence: int = Precedence.FILE,
    ) -> None:
        """Set a key of the cluster file.

        Args:
            at: Where a file states the value.
            to: The key.
            value: Its value.
            text: The note's text, instead of ``key: value``.
            why: The reason, if the value differs from the one in the file.
            precedence: The strength of this source by the real program's rules.
        """
        key = ".".join(map(str, to))
        before, first = self.settings.get(to, (value, at))
        held = self.precedences.get(to, Precedence.FILE)
        if to not in self.settings or precedence > held:
            if before != value:
                self.retract(to, f"{at.file}:{at.line} overrides it with {shown(value)}")
            self.settings[to], self.precedences[to] = (value, at), precedence
            self.disputed.pop(to, None)
        elif before != value:
            if precedence == held:
                self.disputed.setdefault(to, (value, at))
            self.leave_out(at, f"{key} is {shown(before)} already, by {first.file}:{first.line}")
            return
        words = text or f"{key}: {shown(value)}"
        self.note(at, Action.CHANGED if why else Action.TAKEN, f"{words}; {why}" if why else words)

    def retract(self, to: Path, why: str) -> None:
        """Remove a key that was taken, and turn its notes into "left out"."""
        self.defaults.pop(to, None)
        self.disputed.pop(to, None)
        if self.settings.pop(to, None) is None:
            return
        prefix = f"{'.'.join(map(str, to))}:"
        self.notes[:] = [
            replace(note, action=Action.LEFT_OUT, words=why) if note.words.startswith(prefix) else note
            for note in self.notes
        ]

    def claim(self, system: str, strength: int, at: At) -> None:
        """Say that a file speaks of a system; the strongest claim decides which it is."""
        if self.claims.get(system, (0, at))[0] < strength:
            self.claims[system] = (strength, at)

    @property
    def system(self) -> str:
        """The system that the files describe."""
        return max(self.claims, key=lambda name: self.claims[name][0], default="patroni")

    # members

    def node(self, name: str, host: str, port: int | None, at: At) -> DraftNode:
        """Return the node of that place or name, a new one when there is none yet."""
        if host in LOOPBACK and host and port is not None:
            host = f"localhost:{port}"  # several servers on one machine differ by their ports
        node = self._find(name, host, port)
        if node is None:
            node = DraftNode(self._free_name(name, at), at)
            self.nodes.append(node)
        if host and host not in LOOPBACK:
            node.hosts.add(host)
        if port is not None and (node.hosts or host):
            node.ports.add(port)
        if name:
            node.hosts.add(name)
        return node

    def _find(self, name: str, host: str, port: int | None) -> DraftNode | None:
        if host and host not in LOOPBACK:
            at_host = [node for node in self.nodes if host in node.hosts]
            exact = [node for node in at_host if port in node.ports]
            if exact or len(at_host) == 1:
                return (exact or at_host)[0]
        called = self.renamed.get(name, name)
        return next(
            (node for node in self.nodes if name and (called == node.name or name in node.hosts)), None
        )

    def _free_name(self, name: str, at: At) -> str:
        """Return the name of a new node: as it is called where that can be a host's name in a lab."""
        clean = _NOT_A_NAME.sub("-", name).strip("-_")[:63]
        number = len(self.nodes) + 1
        taken = {node.name for node in self.nodes}
        while not clean or clean in taken:
            clean, number = f"pg-node-{number}", number + 1
        if name and clean != name:
            self.renamed[name] = clean
            self.change(at, f"the node {shown(name)} is called {clean}: letters, digits, - and _")
        return clean

    def service(self, kind: str, name: str, at: At) -> str:
        """Add a service once; returns its name."""
        for known, (known_kind, _) in self.services.items():
            if known_kind == kind:
                return known
        clean = _NOT_A_NAME.sub("-", name).strip("-_")[:63] or kind
        if clean in {node.name for node in self.nodes}:
            clean = f"{clean}-{kind}"
        self.services[clean] = (kind, at)
        return clean

    # the end

    def document(self, files: Sequence[str], nodes: int | None) -> Document:
        """Return the cluster as a document, with the places that its parts come from, for errors. nodes: a person's
        own number of them, None for what the files say."""
        if self.without_servers is not None and not self.nodes:
            raise self.without_servers.error(
                "no container can be told to be a PostgreSQL server, by its image, build, command or name",
                hint="name the configurations of the servers too: patroni.yml, haproxy.cfg, pgpool.conf",
            )
        fallback = At(files[0], None, "")
        self._fill_nodes(nodes, fallback)
        places: dict[Path, Place] = {(): Place(files[0])}
        data: dict[str, JsonValue] = {"system": self.system}
        if self.claims:
            places[("system",)] = _place(self.claims[self.system][1])
        network = self._network()
        if network is not None:
            data["subnet"] = network
        data["nodes"] = [self._member(node, placed=network is not None) for node in self.nodes]
        for index, node in enumerate(self.nodes):
            places[("nodes", index)] = _place(node.at)
        if self.system == "patroni":
            data["dcs"] = self._dcs(placed=network is not None)
        self._drop_services()
        self._add_haproxy()
        inner_first = sorted(self.services.items(), key=lambda entry: entry[1][0] == "pgbouncer")
        data["services"] = [{"name": name, "kind": kind} for name, (kind, _) in inner_first]
        self._drop_own_rules(network or SUBNET)
        for path, (value, _) in self.defaults.items():
            if path not in self.settings:
                _put(data, path, value)
        for path, (value, at) in self.settings.items():
            _put(data, path, value)
            places[path] = _place(at)
        return Document(data, places)

    def _drop_services(self) -> None:
        """Leave out what only another system than this has."""
        for kind, owner in (("pgpool", "pgpool"), ("monitor", "pg_auto_failover")):
            for name, (service_kind, at) in list(self.services.items()):
                if service_kind == kind and self.system != owner:
                    self.change(at, f"the lab has no {kind} {name}: only the system {owner} runs one")
                    del self.services[name]
                    for path in [
                        path for path in self.settings if path[0] in (kind, "ports") and path[-1] != path[0]
                    ]:
                        if path[0] == kind or str(path[1]).split("/")[0] == name:
                            del self.settings[path]

    def _add_haproxy(self) -> None:
        """Put an HAProxy behind a PgBouncer that has no balancer to lead to."""
        kinds = dict(self.services.values())
        if "pgbouncer" in kinds and not {"haproxy", "pgpool"} & set(kinds):
            at = kinds["pgbouncer"]
            self.service("haproxy", "haproxy", at)
            self.change(at, "an HAProxy is added, through which PgBouncer reaches the primary")

    def _drop_own_rules(self, subnet: str) -> None:
        """Drop the rules of pg_hba that the lab has of itself, after a person's."""
        rules, at = self.settings.pop(("postgresql", "pg_hba"), ([], None))
        assert isinstance(rules, list)
        kept = [rule for rule in rules if rule not in own_rules(subnet)]
        if kept and at is not None:
            self.settings["postgresql", "pg_hba"] = (kept, at)

    def _fill_nodes(self, wanted: int | None, fallback: At) -> None:
        if wanted is not None and wanted < len(self.nodes):
            for node in self.nodes[wanted:]:
                self.leave_out(node.at, f"the node {node.name}: --nodes {wanted}")
            del self.nodes[wanted:]
        missing = (NODES_DEFAULT if len(self.nodes) < 2 else len(self.nodes)) if wanted is None else wanted
        named = bool(self.nodes)
        while len(self.nodes) < missing:
            at = self.nodes[0].at if self.nodes else fallback
            node = DraftNode(self._free_name("", at), at)
            if not self.nodes:
                node.role = "primary"
            self.nodes.append(node)
            reason = (
                f"--nodes {wanted}"
                if wanted is not None
                else "one server has nothing to fail over to"
                if named
                else "the files name no server"
            )
            self.change(at, f"the node {node.name} is added: {reason}")

    def _member(self, node: DraftNode, *, placed: bool) -> JsonValue:
        member: dict[str, JsonValue] = {"name": node.name}
        if placed and node.address is not None:
            member["address"] = node.address
        if node.role is not None:
            member["role"] = node.role
        if node.priority is not None:
            member["priority"] = node.priority
        if node.tags:
            names = {host: other.name for other in self.nodes for host in other.hosts}
            tags = dict(node.tags)
            if isinstance(follows := tags.get("replicatefrom"), str):
                tags["replicatefrom"] = names.get(follows, follows)
            member["tags"] = tags
        return member

    def _dcs(self, *, placed: bool) -> JsonValue:
        """Return the members of etcd: as many as the files name, made odd, on hosts of their own."""
        count = len(self.dcs) or 1
        if count % 2 == 0:
            at = next(iter(self.dcs.values()))
            self.change(at, f"{count} members of etcd become {count - 1}, which survive as many failures")
            count -= 1
        node_hosts = {host for node in self.nodes for host in node.hosts}
        hosts = [host.rsplit(":", 1)[0] for host in self.dcs][:count]
        if len(set(hosts)) == count and placed and all(is_address(address) for address in hosts):
            if not node_hosts & set(hosts):
                return [
                    {"name": f"etcd-node-{place}", "address": address}
                    for place, address in enumerate(hosts, start=1)
                ]
            at = next(iter(self.dcs.values()))
            self.change(
                at,
                "etcd shares hosts with PostgreSQL here; in the lab each member has its own host",
            )
        return count

    def _network(self) -> str | None:
        """Return a network that holds every node's address, None when some have none or they are too far apart."""
        addresses = [node.address for node in self.nodes if node.hosts]
        known = [address for address in addresses if address is not None]
        if len(known) != len(addresses) or len(set(known)) != len(known) or not known:
            return None
        hosts = [host.rsplit(":", 1)[0] for host in self.dcs]
        known += [host for host in hosts if is_address(host)]
        hosts_known = {ipaddress.IPv4Address(address) for address in known}
        for prefix in range(_PREFIX_MAX, _PREFIX_MIN - 1, -1):
            network = ipaddress.IPv4Network(f"{known[0]}/{prefix}", strict=False)
            inside = all(address in network for address in hosts_known)
            if inside and not hosts_known & {network[0], network[1], network[-1]}:
                return str(network)
        self.change(
            self.nodes[0].at,
            "the lab assigns addresses: these are in several networks, or one is reserved for the lab",
        )
        return None


def cluster_name(text: str) -> str:
    """Return a cluster's name as a lab can have it: letters, digits, - and _, at most 42."""
    return _NOT_A_NAME.sub("-", text).strip("-_")[:CLUSTER_NAME_MAX]


def is_address(host: str) -> bool:
    """Return whether a host is an IPv4 address that a lab can give."""
    try:
        address = ipaddress.IPv4Address(host)
    except ValueError:
        return False
    return not address.is_loopback and not address.is_unspecified


def host_and_port(text: str, default: int | None = None) -> tuple[str, int | None]:
    """Return host and port of ``host:port``, ``[::1]:5432`` or ``http://host:port/…``; default where none is said."""
    text = text.strip().strip("'\"").rpartition("://")[2].partition("/")[0]
    host, colon, port = text.rpartition(":")
    if colon and port.isdecimal():
        return host.strip("[]"), int(port)
    return text.strip("[]"), default


def words_of(value: object) -> Iterable[str]:
    """Return the words of a list that is written as a list or with commas, quotes stripped."""
    parts = value if isinstance(value, list) else str(value).split(",")
    return [word for part in parts if (word := str(part).strip().strip("'\"").strip())]


def _place(at: At) -> Place:
    return Place(at.file, at.line)


def _put(data: dict[str, JsonValue], path: Path, value: JsonValue) -> None:
    here = data
    for part in path[:-1]:
        below = here.setdefault(str(part), {})
        assert isinstance(below, dict)
        here = below
    here[str(path[-1])] = value
