"""docker-compose.yml: which containers are nodes, members of etcd, balancers; and the files that they mount.

Source: Compose specification, services; documentation of the images of Patroni, Spilo, Bitnami and PostgreSQL.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from pydantic import JsonValue

from outlast.config.document import Document, parse_document
from outlast.config.importers.assignments import assignments
from outlast.config.importers.base import At, Source, is_secret, shown, tolerant_yaml
from outlast.config.importers.importer import ReadsNodes
from outlast.config.importers.registry import IMPORTERS
from outlast.plugins.compose.importer.compose_environment import take_node_variable, take_service_variable
from outlast.plugins.compose.importer.compose_files import ComposeFile, read_files
from outlast.plugins.postgres.importers.draft import Draft, DraftNode, cluster_name
from outlast.plugins.postgres.importers.postgres import take_parameters, take_version
from outlast.plugins.postgres.importers.walk import Walk

_NO_SERVER: Final = re.compile(
    r"postgrest\b|postgres-?(meta|backup|client)|pgadmin|pgweb|pg_autoctl do ", re.IGNORECASE
)
"""Programs that are called after PostgreSQL and are none of its servers."""

_KINDS: Final[tuple[tuple[str, str], ...]] = (
    ("monitor", r"create monitor|pg_autoctl.*monitor"),
    ("exporter", r"exporter"),
    ("prometheus", r"prom/prometheus|\bprometheus\b"),
    ("alertmanager", r"alertmanager"),
    ("grafana", r"grafana"),
    ("haproxy", r"haproxy|--confd"),
    ("pgbouncer", r"pgbouncer"),
    ("pgpool", r"pgpool"),
    ("etcd", r"(^|[\s/_-])etcd"),
    ("patroni", r"patroni|spilo"),
    ("repmgr", r"repmgr"),
    ("pg_auto_failover", r"pg_auto_failover|pg_autoctl"),
    ("postgres", r"postgres|timescale|postgis|pgvector|percona-distribution"),
)
"""What a container is, by its command, image, build and name; the first that fits."""

_NODES: Final[Mapping[str, tuple[str, int]]] = {
    "patroni": ("patroni", 8),
    "repmgr": ("streaming", 4),
    "pg_auto_failover": ("pg_auto_failover", 8),
    "postgres": ("streaming", 3),
}
_CLIENT_KEYS: Final = ("PGHOST", "POSTGRES_HOST", "POSTGRESQL_HOST", "DB_HOST", "DATABASE_URL")
_CITUS_WORKER: Final = re.compile(r"(\w*CITUS_GROUP=(?!0\b)\d+|create worker|/worker\w*\.ini)")
_DATA_FOLDERS: Final = ("/var/lib/postgresql", "/bitnami/postgresql")
_VERSION: Final = re.compile(
    r"(?:postgres[\w-]*|postgis|percona[\w/-]*):(9\.\d|\d{2}(?:\.\d{1,2})?)|pg(\d{2}(?:\.\d{1,2})?)|spilo-(\d{2})"
)
_CONFIG_SUFFIXES: Final = (".yml", ".yaml", ".cfg", ".ini", ".conf")
_HAPROXY_PORTS: Final = {5000: "", 5001: "/read", 7000: "/stats"}


class ComposeImporter:
    """Reads a docker-compose.yml, what it includes, and the configurations beside it that its containers mount."""

    name = "compose"
    rank = 20

    def fits(self, source: Source) -> bool:
        """It has services, or includes files, at the top."""
        return re.search(r"^(services|include):", source.text, re.M) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Take each container by what it is."""
        walks: list[Walk] = []
        containers: list[_Container] = []
        for here, file in read_files(source):
            walk = Walk(file.document, draft, here.file)
            walk.leave_out("read too", "include")
            walks.append(walk)
            containers += [_Container(walk, file, name) for name in walk.mapping("services")]
        for container in containers:  # balancers last: they name nodes by their containers
            if container.kind in _NODES:
                container.take_node()
        for container in containers:
            if container.kind not in _NODES:
                container.take_other()
        for container in containers:
            container.take_ports()
        if not draft.nodes:
            draft.without_servers = walks[0].at("services")
        for walk in walks:
            if (project := walk.text("name")) and ("name",) not in draft.settings:
                draft.take(walk.at("name"), ("name",), cluster_name(project))
            walk.rest("for Docker only")


class _Container:
    """One service of a file."""

    def __init__(self, walk: Walk, file: ComposeFile, name: str) -> None:
        self.walk = walk
        self.file = file
        self.name = name
        self.draft = walk.draft
        self.at = walk.at("services", name)
        self.found = walk.mapping("services", name)
        self.image = file.filled(self.found.get("image"))
        command = self.found.get("command")
        self.command = shlex.join(map(str, command)) if isinstance(command, list) else file.filled(command)
        self.built = file.built_from(self.found)
        self.env = self._environment()
        self.hosts = self._hosts()
        self.why_not = self._why_not()
        self.kind = None if self.why_not else self._kind()
        self.node: DraftNode | None = None
        self.mounted = self._mounted()

    def _why_not(self) -> str:
        """Return why a lab does not run it, "" where its kind decides."""
        variables = dict(self.env.values())
        keeps_data = any(folder in str(self.found.get("volumes")) for folder in _DATA_FOLDERS)
        said = " ".join(
            [self.command, *map(str, self._list("volumes")), *(f"{k}={v}" for k, v in variables.items())]
        )
        if profiles := self._list("profiles"):
            return f"Compose starts it only with --profile {shown(profiles[0])}"
        if any(_NO_SERVER.search(text) for text in (self.command, self.image, self.built)) or (
            not keeps_data and any(variables.get(key) for key in _CLIENT_KEYS)
        ):
            return "a client of the cluster, not a server"
        if "witness" in self.name:
            return "a witness holds no data, and a lab needs none"
        if _CITUS_WORKER.search(said):
            return "a worker of Citus is a cluster of its own; the lab is the coordinator's"
        return ""

    def _list(self, key: str) -> list[JsonValue]:
        entries = self.found.get(key)
        return entries if isinstance(entries, list) else []

    def _kind(self) -> str | None:
        """Return what it is: a key of _NODES, a service's kind, etcd, or None for what no lab runs."""
        variables = {key for key, _ in self.env.values()}
        if variables & {"PATRONI_NAME", "SPILO_CONFIGURATION"} and "haproxy" not in self.command:
            return "patroni"
        kind = self._kind_by_words()
        if kind == "pg_auto_failover" and any("monitor" in host for host in self.hosts):
            return "monitor"
        if kind in ("postgres", None) and any(key.startswith("REPMGR_") for key in variables):
            return "repmgr"
        if kind is None and any(folder in str(self.found.get("volumes")) for folder in _DATA_FOLDERS):
            return "postgres"
        return kind

    def _kind_by_words(self) -> str | None:
        program = self.command if " " in self.command else self.command.rpartition("/")[2]
        name = self.name if not self.image and not self.built else self.name.replace("postgres", "")
        for text in (program, self.image, self.built, name):
            kind = next(
                (kind for kind, pattern in _KINDS if text and re.search(pattern, text, re.IGNORECASE)), None
            )
            if kind is not None and not (text == self.command and kind == "postgres"):
                return kind
        return None

    def _environment(self) -> dict[At, tuple[str, str]]:
        """Return its variables by where they are set; what ``environment`` says counts before its files."""
        path = ("services", self.name, "environment")
        entries = self.walk.get_unseen(*path)
        pairs: list[tuple[str | int, str, object]] = []
        if isinstance(entries, list):
            pairs = [(index, *str(item).partition("=")[::2]) for index, item in enumerate(entries)]
        elif isinstance(entries, dict):
            pairs = [(key, key, value) for key, value in entries.items()]
        env: dict[At, tuple[str, str]] = {}
        for place, key, value in pairs:
            line = self.walk.at(*path, place).line
            env[At(self.at.file, line, f"{'.'.join(path)}.{key}")] = (key, self.file.filled(value))
        said = {key for key, _ in env.values()}
        return env | {
            at: (at.key, value) for at, value in self.file.env_files(self.found) if at.key not in said
        }

    def _hosts(self) -> set[str]:
        hosts = {self.name} | {
            str(self.found[key]) for key in ("hostname", "container_name") if self.found.get(key)
        }
        networks = self.found.get("networks")
        for network in networks.values() if isinstance(networks, dict) else ():
            if isinstance(network, dict):
                if address := self.file.filled(network.get("ipv4_address")):
                    hosts.add(address)
                aliases = network.get("aliases")
                hosts |= {str(alias) for alias in aliases} if isinstance(aliases, list) else set()
        return hosts

    def _mounted(self) -> list[Path]:
        """Return the configurations beside the file that it mounts."""
        files = []
        for volume in self._list("volumes"):
            source = (
                str(volume.get("source") or "") if isinstance(volume, dict) else str(volume).split(":")[0]
            )
            path = self.file.folder / self.file.filled(source)
            if source and path.suffix in _CONFIG_SUFFIXES and path.is_file():
                files.append(path)
        return files

    # nodes

    def take_node(self) -> None:
        """Take a container of PostgreSQL, as many nodes as it is to run."""
        assert self.kind is not None
        system, strength = _NODES[self.kind]
        self.draft.claim(system, strength, self.at)
        if self.kind == "repmgr":
            self.draft.change(
                self.at,
                "Outlast has no repmgr, so repmgr's own failover is not tested: the lab runs the same servers, and "
                "Pgpool-II or Outlast's operator fails over",
            )
        named = dict(self.env.values())
        name = named.get("PATRONI_NAME") or named.get("REPMGR_NODE_NAME") or self.name
        for copy in range(self._copies()):
            host = next((host for host in sorted(self.hosts) if host[:1].isdigit()), self.name)
            node = self.draft.node(
                name if copy == 0 else f"{name}-{copy + 1}", host if copy == 0 else "", 5432, self.at
            )
            if copy == 0:
                node.hosts |= self.hosts
                self.node = node
            self.draft.accept(self.at, f"the node {node.name}")
        self._take_environment()
        self._take_command()
        self._take_image()
        for path in self.mounted:
            self._take_file(path)
        self._pass_over("image", "command", "environment")

    def _copies(self) -> int:
        replicas = self.walk.get("services", self.name, "deploy", "replicas") or self.walk.get(
            "services", self.name, "scale"
        )
        return max(1, min(int(replicas), 32)) if isinstance(replicas, int) else 1

    def _take_environment(self) -> None:
        for at, (key, value) in self.env.items():
            if is_secret(key):
                self.draft.leave_out(at, "a password or key: the lab generates its own")
            elif key in ("SPILO_CONFIGURATION", "PATRONI_CONFIGURATION"):
                name = f"{at.file}:{at.line} {at.key}"
                document = parse_document(value, file=name, parser=tolerant_yaml)
                self._read_node("patroni", document, name)
            elif self.node is not None:
                if not take_node_variable(self.draft, self.node, self.hosts, at, (key, value)):
                    self.draft.leave_out(at, "only the image uses it")
            elif not take_service_variable(self.draft, self.kind or "", at, key, value):
                self.draft.leave_out(at, "only the image uses it")

    def _take_command(self) -> None:
        path = ("services", self.name, "command")
        if self.walk.get(*path) is None:
            return
        at = self.walk.at(*path)
        pairs = re.findall(r"(?:-c\s*|--)([a-z_.]+)=('[^']*'|\"[^\"]*\"|\S+)", self.command)
        take_parameters(self.draft, {name: value.strip("'\"") for name, value in pairs}, lambda _: at)
        if not pairs:
            self.draft.leave_out(at, "the lab starts its servers itself")

    def _take_image(self) -> None:
        path = ("services", self.name, "image")
        if self.walk.get(*path) is None:
            return
        match = _VERSION.search(self.image)
        number = next(filter(None, match.groups()), None) if match else None
        take_version(self.draft, number, self.walk.at(*path))

    def _take_file(self, path: Path) -> None:
        """Read a mounted configuration of a node: Patroni's, or PostgreSQL's."""
        source = Source.read(str(path))
        if self.kind == "patroni" and path.suffix in (".yml", ".yaml"):
            self._read_node(self.kind, source.yaml(), source.file)
        elif path.name.endswith("postgresql.conf"):
            lines = {line.name: line for line in assignments(source)}
            take_parameters(
                self.draft, {name: line.value for name, line in lines.items()}, lambda name: lines[name].at
            )

    def _read_node(self, format_: str, document: Document, file: str) -> None:
        importer = IMPORTERS[format_]
        assert isinstance(importer, ReadsNodes)
        importer.read_node(document, file, self.draft, self.node)

    # what is beside them

    def take_other(self) -> None:
        """Take a member of etcd or a service, or say that a lab does not run it."""
        if self.kind == "etcd":
            known = {host.rsplit(":", 1)[0] for host in self.draft.dcs}
            if not known & self.hosts:
                host = next((host for host in sorted(self.hosts) if host[:1].isdigit()), self.name)
                self.draft.dcs[f"{host}:2379"] = self.at
            self.draft.accept(self.at, "a member of etcd")
        elif self.kind is None:
            other = "a lab runs databases, their balancers and their monitoring only"
            self.draft.leave_out(self.at, self.why_not or other)
            for key in self.found:
                self.walk.get("services", self.name, key)
            return
        else:
            self.draft.service(self.kind, self.name, self.at)
            if self.kind in ("monitor", "pgpool"):
                self.draft.claim("pgpool" if self.kind == "pgpool" else "pg_auto_failover", 7, self.at)
            self.draft.accept(self.at, f"a service of kind {self.kind}")
            for path in self.mounted:
                if path.suffix in (".cfg", ".ini", ".conf") and self.kind in IMPORTERS:
                    source = Source.read(str(path))
                    if IMPORTERS[self.kind].fits(source):
                        IMPORTERS[self.kind].read(source, self.draft)
            if self.kind in ("pgpool", "pgbouncer"):
                self._take_environment()
                self._pass_over("environment")
                return
        self._pass_over()

    def take_ports(self) -> None:
        """Take the ports that are published, for what a lab publishes too."""
        ports = self.walk.get("services", self.name, "ports") if self.kind is not None else None
        for index, entry in enumerate(ports if isinstance(ports, list) else ()):
            at = self.walk.at("services", self.name, "ports", index)
            published, target = self._published(entry)
            name = self._port_name(target)
            if name is None or published is None:
                self.draft.leave_out(at, f"{shown(entry)}: the lab publishes no such port, or a free one")
            else:
                self.draft.take(at, ("ports", name), published)

    def _published(self, entry: JsonValue) -> tuple[int | None, int | None]:
        """Return the published and the container's port of an entry of ``ports``."""
        if isinstance(entry, dict):
            parts = [self.file.filled(entry.get("published")), self.file.filled(entry.get("target"))]
        else:
            parts = self.file.filled(entry).split("/")[0].split(":")[-2:]
        numbers = [int(part) if part.isdecimal() else None for part in parts]
        return (numbers[0], numbers[1]) if len(numbers) == 2 else (None, numbers[0])

    def _port_name(self, target: int | None) -> str | None:
        if self.node is not None:
            purposes = {5432: "", 8008: "/rest" if self.draft.system == "patroni" else None}
            purpose = purposes.get(target or 0)
            return None if purpose is None else self.node.name + purpose
        if self.kind is None or self.kind == "etcd":
            return None
        service = self.draft.service(self.kind, self.name, self.at)
        if self.kind == "haproxy":
            binds = self.draft.binds or _HAPROXY_PORTS
            purpose = binds.get(target or 0)
            return None if purpose is None else service + purpose
        return service if target in (6432, 9999, 5432, 9187, 9090, 9093, 3000) else None

    def _pass_over(self, *told: str) -> None:
        """Tell in one line of what Docker alone needs. told: keys that have notes of their own."""
        left = [key for key in self.found if key not in ("ports", "deploy", "scale")]
        for key in left:
            self.walk.get("services", self.name, key)
        if "volumes" in left:
            files = ", ".join(path.name for path in self.mounted)
            read = f"read: {files}; " if files else ""
            self.draft.leave_out(
                self.walk.at("services", self.name, "volumes"), f"{read}the lab has its own data folders"
            )
        if "env_file" in left:
            is_read = any(at.file != self.at.file for at in self.env)
            reason = "read, variable by variable" if is_read else "no such file, or it sets nothing"
            self.draft.leave_out(self.walk.at("services", self.name, "env_file"), reason)
        others = [key for key in left if key not in (*told, "volumes", "env_file")]
        if others:
            self.draft.leave_out(
                self.walk.at("services", self.name, others[0]), f"for Docker only: {', '.join(others)}"
            )
