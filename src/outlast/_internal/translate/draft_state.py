"""What ``outlast import`` has collected from the user's files so far (the draft of a cluster file).

Importers fill the draft through the methods defined here. See ``draft.py`` for how to use them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Action, At, ImportNote, shown
from outlast._internal.base.config.overrides import parse_override
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference, ReplacedPart
from outlast._internal.base.registry import default_system
from outlast._internal.base.secrets import redacted_value, secrets_in
from outlast._internal.deployment.formats.addresses import LOOPBACK, is_address
from outlast._internal.translate.evidence import (
    Basis,
    Caveat,
    Fact,
    FactEvidence,
    ImportOptions,
    Precedence,
)
from outlast._internal.translate.harmless import is_volatile
from outlast._internal.translate.machine import Machine
from outlast._internal.translate.records import FileCopy, HbaRules, LoginOrigin, NeededLogin

NODES_DEFAULT: Final = 3
"""The default number of nodes if the files leave it open. Synchronous replication may require more."""

DEFINITE: Final = 8
"""The strength of evidence (see ``DraftState.claim``) at or above which the cluster manager counts as certain.

A patroni.yml, for example, is evidence of this strength.
"""

SUBNET: Final = "172.28.0.0/24"
"""The subnet of a cluster that does not keep the addresses in its files."""

NOT_A_NAME: Final = re.compile(r"[^A-Za-z0-9_-]+")


@dataclass(slots=True)
class DraftNode:
    """A database server that the imported files describe.

    Attributes:
        hosts: The server's names and addresses.
        ports: The ports on which it listens.
        files: The files that describe it.
        endpoint: The host and port that the server's own file advertises.
        api_port: The port of its manager's REST API.
    """

    name: str
    at: At
    hosts: set[str] = field(default_factory=set)
    ports: set[int] = field(default_factory=set)
    role: str | None = None
    priority: int | None = None
    tags: dict[str, JsonValue] = field(default_factory=dict)
    files: set[str] = field(default_factory=set)
    endpoint: tuple[str, int | None] | None = None
    api_port: int | None = None

    @property
    def address(self) -> str | None:
        """The node's IPv4 address, or None if no file gives one."""
        return next((host for host in sorted(self.hosts) if is_address(host)), None)


@dataclass(slots=True)
class DraftState:
    """What an import has learnt about the cluster so far.

    Attributes:
        dcs: The members of the DCS, by ``host:port``.
        services: Each service's kind and location, by name.
        claims: The strength and location of the strongest evidence for each cluster manager.
        renamed: The lab's name for each node whose own name is invalid or already taken.
        binds: The purpose of each port that HAProxy binds, by port number. The purpose is also the suffix of the
            forwarded port's name.
        without_servers: The location of a file that should list servers but lists none. The import fails unless
            another file lists some.
        disputed: For each key on which sources of equal precedence disagree, the value that was not imported, and
            its location.
        selected: Whether the cluster that ``--cluster`` names has been found.
        added_nodes: How many of the nodes are in no file.
        supplied: The reasons passed to ``supply``. A call of ``unknown`` with one of these reasons no longer
            counts, because the missing file has since been read.
        differences: The differences between the user's files and the lab that were recorded directly, as opposed to
            those derived from a note or a warning.
        copies: For each kind of file of which every node has its own copy, the settings found in each copy.
        hba: Each complete set of pg_hba rules.
        logins: The connections that the cluster's own programs make.
        included: The real paths of the files that were read because another file names them.
        proxy_hosts: The addresses on which HAProxy accepts writes.
        claimed: Where each value passed to ``expect_unique`` was first seen.
        data_directories: The data directories that each program's files name.
        unrendered: The lines that were left out only because they are templates.
        server_list: The location of a list that holds all servers of the cluster, unlike one node's own file.
        unlinked: The location of each supposed standby for which the files configure no replication, by name.
        is_one_host: Whether the files are a Compose project with one node, which each host of the cluster may run.
        start_error: The error in a file that keeps the user's cluster from starting, although a lab would start.
    """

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
    evidence: dict[Fact, list[FactEvidence]] = field(default_factory=dict)
    defaults: dict[Path, tuple[JsonValue, str]] = field(default_factory=dict)
    precedences: dict[Path, int] = field(default_factory=dict)
    disputed: dict[Path, tuple[JsonValue, At]] = field(default_factory=dict)
    unsupported: dict[str, At] = field(default_factory=dict)
    selected: bool = False
    added_nodes: int = 0
    supplied: set[str] = field(default_factory=set)
    differences: list[LabDifference] = field(default_factory=list)
    copies: dict[str, list[FileCopy]] = field(default_factory=dict)
    hba: list[HbaRules] = field(default_factory=list)
    logins: list[NeededLogin] = field(default_factory=list)
    included: set[str] = field(default_factory=set)
    proxy_hosts: list[str] = field(default_factory=list)
    claimed: dict[str, At] = field(default_factory=dict)
    data_directories: dict[str, dict[str, At]] = field(default_factory=dict)
    unrendered: set[At] = field(default_factory=set)
    _copy: FileCopy | None = None
    server_list: At | None = None
    unlinked: dict[str, At] = field(default_factory=dict)
    is_one_host: bool = False
    start_error: ConfigError | None = None

    @property
    def is_single_server(self) -> bool:
        """Whether the files show that the cluster has only one server."""
        return self.server_list is not None and len(self.nodes) - self.added_nodes == 1

    @property
    def has_node_manager(self) -> bool:
        """Whether any file suggests a manager that runs on the nodes, unlike a proxy or an operator."""
        return bool(self.claims.keys() - {"streaming", "pgpool"} or self.unsupported)

    def read(self, fact: Fact, at: At) -> None:
        """Record that a file explicitly gives a key property of the cluster, such as its manager or its version."""
        self.evidence.setdefault(fact, []).append(FactEvidence(Basis.READ, at))

    def assume(self, fact: Fact, reason: str, at: At | None = None) -> None:
        """Record that a key property of the cluster, such as its version, is assumed instead of read from a file.

        The reason is a short phrase, such as "the image's default".
        """
        self.evidence.setdefault(fact, []).append(FactEvidence(Basis.ASSUMED, at, reason))

    def unknown(self, fact: Fact, reason: str, at: At | None = None) -> None:
        """Record that a key property of the cluster, such as its version, is set where the import cannot read it.

        The reason is a phrase, such as "set inside the image".
        """
        self.evidence.setdefault(fact, []).append(FactEvidence(Basis.UNKNOWN, at, reason))

    def supply(self, reason: str) -> None:
        """Record that a file has supplied information that other files lack.

        ``reason`` is the text that importers pass to ``unknown`` for that information. The import ignores evidence with
        this reason, even if the evidence is recorded later.
        """
        self.supplied.add(reason)

    def warn(
        self,
        at: At | None,
        text: str,
        *,
        harmless: bool = False,
        about_sync: bool = False,
        replaces: ReplacedPart | None = None,
    ) -> None:
        """Add a warning, which is shown without ``-v`` and written into the cluster file."""
        self.warnings.append(Caveat(at, text, harmless, about_sync, replaces))

    def differ(
        self, at: At, yours: str, lab: str, *, harmless: bool = False, replaces: ReplacedPart | None = None
    ) -> None:
        """Record a difference between the user's files (``yours``) and what the lab does instead (``lab``)."""
        self.differences.append(
            LabDifference(
                file=at.file, line=at.line, yours=yours, lab=lab, decisive=not harmless, replaces=replaces
            )
        )

    def is_set(self, *key: str) -> bool:
        """Return whether the user overrides a key with ``--set``."""
        return any(parse_override(text).path == key for text in self.options.settings)

    @contextmanager
    def copy_of(self, kind: str, at: At) -> Iterator[None]:
        """Record the settings imported in the ``with`` block as belonging to one node's copy of a configuration file.

        ``kind`` names the type of file, such as "pgpool", and groups the copies of the different nodes.
        """
        outer, self._copy = self._copy, FileCopy(at)
        self.copies.setdefault(kind, []).append(self._copy)
        try:
            yield
        finally:
            self._copy = outer

    def expect_unique(self, at: At, what: str) -> None:
        """Record a value that must be unique among members, such as "the node_id 1".

        A repeat is recorded as a difference between the user's files and the lab.
        """
        if self.claimed.setdefault(what, at) != at:
            self.differ(at, f"{what} is used twice", "nothing is shared in the lab")

    def expect_same(self, at: At, key: Path, value: JsonValue) -> None:
        """Record a value that must be equal in all nodes' copies of the current file. The value is never printed."""
        if self._copy is not None:
            self._copy.values[key] = (value, at)

    def expect_login(
        self, purpose: str, database: str, user: str | None, origin: LoginOrigin = "peer"
    ) -> None:
        """Record a connection that the cluster manager needs to make.

        If the user's pg_hba.conf rejects it, that is reported as a difference between the user's files and the lab.
        """
        self.logins.append(NeededLogin(purpose, database, user, origin))

    def expect_data_in(self, at: At, directory: str) -> None:
        """Record the manager's data directory, which must survive a reboot and match postgresql.conf."""
        if is_volatile(directory):
            self.differ(at, "a reboot may empty this data directory", "the lab keeps its data")
        self.data_directories.setdefault("manager", {})[directory.rstrip("/")] = at

    def default(self, to: Path, value: JsonValue, reason: str) -> None:
        """Give a key a default, which applies unless a file sets the key. The first default for a key wins.

        The reason is a phrase, such as "HAProxy's default".
        """
        self.defaults.setdefault(to, (value, reason))

    def unsupported_manager(self, name: str, at: At) -> None:
        """Record a cluster manager that no lab runs, such as Stolon. The user must then choose ``--system``."""
        self.unsupported.setdefault(name, at)

    def select(self, clusters: Mapping[str, At]) -> str:
        """Return a file's only cluster, or the one that ``--cluster`` names. Raises ConfigError otherwise."""
        wanted, names = self.options.cluster, ", ".join(clusters)
        if wanted in clusters:
            self.selected = True
            return str(wanted)
        if len(clusters) == 1:
            return next(iter(clusters))
        at = list(clusters.values())[1]
        if wanted is None:
            raise at.error(
                f"the file describes {len(clusters)} clusters: {names}", hint="choose one with --cluster NAME"
            )
        raise at.error(
            f"the file has no cluster named {shown(wanted)}", hint=f"set --cluster to one of: {names}"
        )

    def note(self, at: At, action: Action, text: str, *, harmless: bool = False, key: Path = ()) -> None:
        """Add a note on how a line was used. ``key`` is the cluster file key that the line sets, if any."""
        self.notes.append(ImportNote(at, action, text, harmless, key))

    def leave_out(
        self, at: At, why: str, *, harmless: bool = False, replaces: ReplacedPart | None = None
    ) -> None:
        """Note that a line was not imported into the cluster file."""
        self.notes.append(ImportNote(at, Action.LEFT_OUT, why, harmless, replaces=replaces))

    def change(
        self,
        at: At,
        text: str,
        *,
        harmless: bool = False,
        key: Path = (),
        replaces: ReplacedPart | None = None,
    ) -> None:
        """Note that a line was changed to fit the lab."""
        self.notes.append(ImportNote(at, Action.CHANGED, text, harmless, key, replaces=replaces))

    def accept(self, at: At, text: str, *, key: Path = ()) -> None:
        """Note that a line applies in the lab as it is."""
        self.note(at, Action.TAKEN, text, key=key)

    def take(
        self,
        at: At,
        to: Path,
        value: JsonValue,
        text: str = "",
        why: str = "",
        *,
        precedence: int = Precedence.FILE,
        harmless: bool = False,
    ) -> None:
        """Set a key of the cluster file.

        Args:
            at: Where a file states the value.
            to: The key in the cluster file.
            value: The value to set.
            text: The note's text, instead of ``key: value``.
            why: The reason, if the value differs from the one in the file.
            precedence: The rank of this source, following the real program's rules. A value with a higher
                precedence overrides one with a lower precedence.
            harmless: Whether the change that ``why`` explains is harmless.
        """
        self.expect_same(at, to, value)
        if secrets_in(value):
            value, why, harmless = redacted_value(value), "the secret in it is not imported", False
        key = ".".join(map(str, to))
        before, first = self.settings.get(to, (value, at))
        held = self.precedences.get(to, Precedence.FILE)
        if to not in self.settings or precedence > held:
            if before != value:
                self.retract(to, f"overridden with {shown(value)} by {at.file}:{at.line}", harmless=True)
            self.settings[to], self.precedences[to] = (value, at), precedence
            self.disputed.pop(to, None)
        elif before != value:
            if precedence == held:
                # check_settings() later reports this conflict as an error or a warning.
                self.disputed.setdefault(to, (value, at))
            self.leave_out(
                at, f"{key} is already set to {shown(before)} by {first.file}:{first.line}", harmless=True
            )
            return
        words = text or f"{key}: {shown(value)}"
        self.note(
            at,
            Action.CHANGED if why else Action.TAKEN,
            f"{words}; {why}" if why else words,
            harmless=harmless,
            key=to,
        )

    def retract(self, to: Path, why: str, *, harmless: bool = False) -> None:
        """Remove a key that was imported, and change its notes to "left out" with the reason ``why``."""
        self.defaults.pop(to, None)
        self.disputed.pop(to, None)
        if self.settings.pop(to, None) is None:
            return
        self.notes[:] = [
            ImportNote(note.at, Action.LEFT_OUT, why, harmless) if note.key == to else note
            for note in self.notes
        ]

    def claim(self, system: str, strength: int, at: At) -> None:
        """Record evidence that the cluster uses the manager ``system``.

        Unless the user passes ``--system``, the manager with the highest ``strength`` is chosen.
        """
        if self.claims.get(system, (0, at))[0] < strength:
            self.claims[system] = (strength, at)

    @property
    def system(self) -> str:
        """The system that the user chose, else the one that the files describe, else Outlast's default."""
        claimed = max(self.claims, key=lambda name: self.claims[name][0], default=None)
        return self.options.system or claimed or default_system()

    @property
    def replaced_system(self) -> str | None:
        """The cluster manager with ``DEFINITE`` evidence, if ``--system`` chose another. Otherwise None."""
        definite = [name for name, (strength, _) in self.claims.items() if strength >= DEFINITE]
        return definite[0] if definite and self.system not in definite else None

    def node(self, name: str, host: str, port: int | None, at: At) -> DraftNode:
        """Return the node with that address or name. Add it if there is none yet."""
        return self._described(self._find(name, _place(host, port), port), name, host, port, at)

    def own_node(self, name: str, host: str, port: int | None, at: At) -> DraftNode:
        """Return the node that a per-node configuration file describes, and add the node if it is new.

        Two such files describe the same node only if they agree on its name, host and port.
        """
        node = self._find(name, _place(host, port), port)
        if node and node.endpoint and (node.endpoint != (host, port) or (name and name not in node.hosts)):
            node = None
        if node is None and any(other.name == name for other in self.nodes):
            self.differ(at, f"two nodes are named {shown(name)}", "each node in the lab has its own name")
        node = self._described(node, name, host, port, at)
        node.endpoint = (host, port)
        return node

    def _described(self, node: DraftNode | None, name: str, host: str, port: int | None, at: At) -> DraftNode:
        host = _place(host, port)
        if node is None:
            node = DraftNode(self.free_name(name, at), at)
            self.nodes.append(node)
        node.files.add(at.file)
        if host and host not in LOOPBACK:
            node.hosts.add(host)
        if port is not None and (node.hosts or host):
            node.ports.add(port)
        if name:
            node.hosts.add(name)
        return node

    def _find(self, name: str, host: str, port: int | None) -> DraftNode | None:
        if host and host not in LOOPBACK:
            at_host = [
                node for node in self.nodes if host in (*node.hosts, ":".join(map(str, node.endpoint or ())))
            ]
            exact = [node for node in at_host if port in node.ports]
            if exact or len(at_host) == 1:
                return (exact or at_host)[0]
        called = self.renamed.get(name, name)
        return next(
            (node for node in self.nodes if name and (called == node.name or name in node.hosts)), None
        )

    def free_name(self, name: str, at: At) -> str:
        """Return an unused, valid name for a new node, as close to the given one as possible."""
        clean = NOT_A_NAME.sub("-", name).strip("-_")[:63]
        number = len(self.nodes) + 1
        taken = {node.name for node in self.nodes}
        while not clean or clean in taken:
            clean, number = f"pg-node-{number}", number + 1
        if name and clean != name:
            self.renamed[name] = clean
            self.change(
                at,
                f"the node {shown(name)} is renamed to {clean}, because names may contain only letters, digits, - "
                "and _",
                harmless=True,
                key=("nodes", clean),
            )
        return clean

    def service(self, kind: str, name: str, at: At) -> str:
        """Add a service unless there is one of that kind, and return its name."""
        for known, (known_kind, _) in self.services.items():
            if known_kind == kind:
                return known
        clean = NOT_A_NAME.sub("-", name).strip("-_")[:63] or kind
        if clean in {node.name for node in self.nodes}:
            clean = f"{clean}-{kind}"
        self.services[clean] = (kind, at)
        return clean


def _place(host: str, port: int | None) -> str:
    """Return a host's identity for matching nodes. For loopback it includes the port, which tells servers apart."""
    return f"localhost:{port}" if host in LOOPBACK and host and port is not None else host
