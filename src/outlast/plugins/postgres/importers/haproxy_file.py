"""The sections of haproxy.cfg, with what they inherit, and what each backend leads to.

Source: HAProxy configuration manual, "Proxies" and "server and default-server options".
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from outlast.config.importers.base import At, Source
from outlast.plugins.postgres.importers.draft import LOOPBACK, host_and_port

WRITE, READ = "write_check", "read_check"
"""The lab's two ports, by the setting that holds the path of each one's check."""

PATRONI_PORT: Final = 8008
WRITE_PATHS: Final = ("primary", "master", "leader", "read-write")
READ_PATHS: Final = (
    *("replica", "read-only", "sync", "synchronous", "async", "asynchronous"),
    *("quorum", "read-only-sync", "read-only-quorum"),
)
TEMPLATE_SLOTS_MAX: Final = 9

_SECTIONS: Final = (
    *("global", "defaults", "frontend", "backend", "listen", "userlist", "peers", "resolvers", "mailers"),
    *("ring", "program", "cache", "http-errors", "log-forward", "crt-store", "traces", "fcgi-app", "acme"),
)
_FLAGS: Final = re.compile(
    r"check|backup|disabled|enabled|ssl|tfo|non-stick|agent-check|check-(ssl|send-proxy|via-socks4)"
    r"|(no|force|send-proxy).*"
)
"""Server options that take no value."""
_OLD_TIMEOUTS: Final = {"contimeout": "connect", "clitimeout": "client", "srvtimeout": "server"}
_REQUEST: Final = re.compile(r"(?:GET|OPTIONS|HEAD) (/\S*)")
_WRITE_NAME: Final = re.compile(r"primary|master|leader|write|rw|main", re.IGNORECASE)
_READ_NAME: Final = re.compile(r"replica|standby|slave|secondary|read|(?<![a-z])ro(?![a-z])", re.IGNORECASE)
_POSTGRES_NAME: Final = re.compile(r"postgres|patroni|psql|pgsql|timescale|(?<![a-z])pg", re.IGNORECASE)
_POOLER_NAME: Final = re.compile(r"bouncer|pgpool|pgcat|odyssey|pooler|haproxy", re.IGNORECASE)
_POOLER_PORTS: Final = (6431, 6432, 6433, 9999)
_OTHER_PORTS: Final = (
    *(
        22,
        25,
        80,
        389,
        443,
        1433,
        1521,
        2379,
        2380,
        3000,
        3306,
        3307,
        4001,
        5672,
        6379,
        6443,
        8000,
        PATRONI_PORT,
    ),
    *(8080, 8443, 8500, 9000, 9090, 9092, 9187, 9200, 11211, 15672, 26257, 26379, 27017),
)
_OTHER_CHECKS: Final = ("mysql-check", "redis-check", "smtpchk", "ldap-check", "spop-check")


@dataclass(frozen=True, slots=True)
class Line:
    """A line of a section. at.key: its first words."""

    at: At
    words: Sequence[str]


@dataclass(frozen=True, slots=True)
class Server:
    """A server with its options, those of ``default-server`` included. Each option has its value and its line."""

    at: At
    name: str
    host: str
    port: int | None
    options: Mapping[str, tuple[str, At]]

    def option(self, name: str) -> str:
        """Return an option's value, "" if it has none."""
        return self.options[name][0] if name in self.options else ""

    @property
    def is_pooler(self) -> bool:
        """Whether its port or its name is that of a connection pooler or another proxy."""
        return self.port in _POOLER_PORTS or _POOLER_NAME.search(self.host) is not None

    @property
    def database_host(self) -> str:
        """The host of the PostgreSQL server: for a pooler on a host of its own, the one that is checked."""
        checked = self.option("addr")
        return checked if self.is_pooler and checked not in LOOPBACK else self.host


@dataclass
class Section:
    """A section. ``inherited`` has the lines of the ``defaults`` that apply to it."""

    kind: str
    name: str
    at: At
    lines: list[Line] = field(default_factory=list)
    inherited: list[Line] = field(default_factory=list)

    def all(self, *beginning: str) -> Iterator[Line]:
        """Yield the lines that begin with these words, inherited ones first."""
        lines = (*self.inherited, *self.lines)
        return (line for line in lines if tuple(line.words[: len(beginning)]) == beginning)

    def last(self, *beginning: str) -> Line | None:
        """Return the line that decides a setting."""
        return next(reversed(list(self.all(*beginning))), None)

    @cached_property
    def servers(self) -> list[Server]:
        """Its servers. Raises ConfigError for one without an address."""
        servers: list[Server] = []
        defaults: dict[str, tuple[str, At]] = {}
        for line in self.all():
            if line.words[0] == "default-server":
                defaults |= _options(line, 1)
            elif line.words[0] == "server":
                if len(line.words) < 3:
                    raise line.at.error(
                        "the server line has no address",
                        hint="use the form `server NAME ADDRESS:PORT [check ...]`",
                    )
                host, port = host_and_port(re.sub(r"^\w+@", "", line.words[2]))
                servers.append(Server(line.at, line.words[1], host, port, defaults | _options(line, 3)))
            elif line.words[0] == "server-template":
                servers += _slots(line, defaults)
        return servers

    @cached_property
    def check(self) -> Line | None:
        """The ``option`` that chooses its kind of health check."""
        kinds = ("httpchk", "pgsql-check", "tcp-check", "external-check", *_OTHER_CHECKS)
        lines = [line for line in self.all("option") if "".join(line.words[1:2]) in kinds]
        return lines[-1] if lines else None

    @cached_property
    def path(self) -> str | None:
        """The path that its HTTP check asks for, None if it has no such check."""
        if self.check is None:
            return None
        if self.check.words[1] == "tcp-check":
            requests = (_REQUEST.match(" ".join(line.words[2:])) for line in self.all("tcp-check", "send"))
            return next((match[1] for match in requests if match), None)
        if self.check.words[1] != "httpchk":
            return None
        if (send := self.last("http-check", "send")) and "uri" in send.words[:-1]:
            return send.words[send.words.index("uri") + 1]
        # "OPTIONS/replica" is a common typo, and Patroni understands it.
        paths = (re.match(r"(?:GET|OPTIONS|HEAD)?(/\S*)", word) for word in self.check.words[2:4])
        return next((match[1] for match in paths if match), "")

    @property
    def endpoint(self) -> str:
        """Its check's path without slashes and query."""
        return (self.path or "").split("?")[0].strip("/")

    @property
    def is_inverted(self) -> bool:
        """Whether its check passes when the endpoint answers 503."""
        words = expect.words if (expect := self.last("http-check", "expect")) else ()
        return "503" in words if "!" not in words else "200" in words

    def check_port(self, server: Server) -> int | None:
        """Return the port of a server's check, None if that is the server's own."""
        connect = self.last("tcp-check", "connect") or self.last("http-check", "connect")
        port = server.option("port")
        if connect is not None and "port" in connect.words[:-1]:
            port = connect.words[connect.words.index("port") + 1]
        return int(port) if re.fullmatch("[0-9]{1,5}", port) and int(port) != server.port else None

    @property
    def asks_patroni(self) -> bool:
        """Whether its check goes to Patroni's port, or to one of Patroni's endpoints on the servers' own hosts."""
        ports = {self.check_port(server) for server in self.servers}
        if self.path is None or ports == {None}:
            return False
        is_local = any(server.option("addr") in ("127.0.0.1", "localhost") for server in self.servers)
        is_known = self.endpoint in (*WRITE_PATHS, *READ_PATHS)
        return PATRONI_PORT in ports or (is_known and not is_local)

    @property
    def role(self) -> str:
        """Which port of the lab it corresponds to."""
        if self.endpoint in (*WRITE_PATHS, *READ_PATHS):
            return WRITE if (self.endpoint in WRITE_PATHS) != self.is_inverted else READ
        name = self.name.replace("production", "")
        return READ if _READ_NAME.search(name) and not _WRITE_NAME.search(name) else WRITE

    @cached_property
    def leads_to(self) -> str:
        """``postgresql``, ``pooler``, ``other``, or ``unknown`` if nothing shows what its servers are."""
        check = self.check.words[1] if self.check else ""
        ports = {server.port for server in self.servers}
        is_http = (mode := self.last("mode")) is not None and mode.words[-1] == "http"
        if check in _OTHER_CHECKS or any(self.all("disabled")) or ports <= set(_OTHER_PORTS):
            return "other"
        has_port = any(port is not None and port % 10_000 in range(5432, 5450) for port in ports)
        if is_http and not has_port:
            return "other"
        if self.asks_patroni:
            return "postgresql"
        if all(server.is_pooler for server in self.servers):
            has_agent = self.path is not None and any(map(self.check_port, self.servers))
            return "postgresql" if has_agent else "pooler"
        names = " ".join((self.name, *(f"{server.name} {server.host}" for server in self.servers)))
        binds = any(line.words[-1].endswith(":5432") for line in self.all("bind"))
        is_postgres = has_port or binds or check == "pgsql-check" or _POSTGRES_NAME.search(names)
        return "postgresql" if is_postgres else "unknown"


def _options(line: Line, start: int) -> dict[str, tuple[str, At]]:
    words = iter(line.words[start:])
    return {word: ("" if _FLAGS.fullmatch(word) else next(words, ""), line.at) for word in words}


def _slots(line: Line, defaults: Mapping[str, tuple[str, At]]) -> list[Server]:
    """Return a server for each slot of a ``server-template``."""
    count = re.fullmatch(r"(?:([0-9]{1,6})-)?([0-9]{1,6})", "".join(line.words[2:3]))
    if count is None or len(line.words) < 4:
        raise line.at.error(
            "the server-template line is incomplete",
            hint="use the form `server-template PREFIX NUMBER NAME:PORT [check ...]`",
        )
    numbers = range(int(count[1] or 1), int(count[2]) + 1)[:TEMPLATE_SLOTS_MAX]
    (host, port), options = host_and_port(line.words[3]), {**defaults, **_options(line, 4)}
    return [Server(line.at, f"{line.words[1]}{slot}", f"{host}#{slot}", port, options) for slot in numbers]


def read_sections(source: Source, earlier: Sequence[Section] = ()) -> list[Section]:
    """Return a file's sections. earlier: those of the files that HAProxy loads first.

    Raises ConfigError for a line outside any section, or an unfilled template.
    """
    sections: list[Section] = []
    for number, text in enumerate(source.text.splitlines(), start=1):
        try:
            words = shlex.split(text, comments=True)
        except ValueError:
            words = text.split("#", 1)[0].split()
        if not words:
            continue
        at = At(source.file, number, " ".join(words[:2]))
        if any(word.startswith(("{{", "{%")) for word in words):
            raise at.error("this line is an unrendered template", hint="import the rendered file")
        if words[0].startswith("."):  # a conditional block, which the importer reports
            continue
        if words[0] in _OLD_TIMEOUTS:
            words[:1] = ["timeout", _OLD_TIMEOUTS[words[0]]]
        is_reference = words[0] == "resolvers" and len(words) > 2
        if words[0] in _SECTIONS and not is_reference:
            name = "" if words[1:2] == ["from"] else "".join(words[1:2])
            sections.append(Section(words[0], name, at, inherited=_inherited(words, [*earlier, *sections])))
        elif not sections:
            raise at.error(
                "this line is outside any section",
                hint="start the file with a global, defaults, listen, frontend or backend section",
            )
        else:
            sections[-1].lines.append(Line(at, words))
    return sections


def _inherited(header: Sequence[str], before: Sequence[Section]) -> list[Line]:
    """Return the lines of the ``defaults`` that a header names with ``from``, or else of the last one."""
    defaults = [section for section in before if section.kind == "defaults"]
    if "from" in header[1:-1]:
        defaults = [section for section in defaults if section.name == header[header.index("from") + 1]]
    elif header[0] not in ("frontend", "backend", "listen"):
        return []
    return list(defaults[-1].all()) if defaults else []
