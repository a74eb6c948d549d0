"""The sections of haproxy.cfg, with what they inherit, their servers, and their health checks.

Source: HAProxy configuration manual, "Proxies" and "server and default-server options", and its tcpcheck.c.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.formats.haproxy.words import split_address

WRITE, READ = "write_check", "read_check"
"""The two roles of a backend.

Each value is also the key, in a cluster file's ``haproxy`` section, that sets the health check path for that role.
"""

PATRONI_PORT: Final = 8008
WRITE_PATHS: Final = ("primary", "master", "leader", "read-write")
READ_PATHS: Final = (
    *("replica", "read-only", "sync", "synchronous", "async", "asynchronous"),
    *("quorum", "read-only-sync", "read-only-quorum"),
)
PROXY_KINDS: Final = ("frontend", "backend", "listen")
TEMPLATE_SLOTS: Final = re.compile(r"(?:([0-9]{1,6})-)?([0-9]{1,6})")
TEMPLATE_SLOTS_MAX: Final = 9
OTHER_PORTS: Final = frozenset(
    (
        *(22, 25, 80, 389, 443, 1433, 1521, 2379, 2380, 3000, 3306, 3307, 4001, 5672, 6379, 6443, 8000, 8080),
        *(8443, 8500, 9000, 9090, 9092, 9187, 9200, 11211, 15672, 26257, 26379, 27017, PATRONI_PORT),
    )
)
"""The usual ports of services other than PostgreSQL."""

_TELLING_PATHS: Final = ("primary", "master", "read-write", "replica", "read-only")
"""The Patroni endpoints that few other services have, and that therefore suggest Patroni."""
_FIRST_OPTION: Final = {"default-server": 1, "server": 3, "server-template": 4}
_FLAGS: Final = re.compile(
    r"check|backup|disabled|enabled|ssl|tfo|(non-)?stick|agent-check|check-(ssl|send-proxy|via-socks4|reuse-pool)"
    r"|allow-0rtt|ssl-reuse|tls-tickets|strict-maxconn|(no|force|send-proxy).*"
)
"""Matches the known server options that take no value."""
_COMMON_OPTIONS: Final = re.compile(
    r"check|check-ssl|port|addr|(fast|down)?inter|rise|fall|on-marked-down|maxconn"
)
"""Common server options. The parser never reads one of these words as an option's value.

Otherwise an unknown option that takes no value would swallow the option after it.
"""
_OPPOSITES: Final = {"enabled": "disabled", "disabled": "enabled"}
_REQUEST: Final = re.compile(r"(?:GET|OPTIONS|HEAD) (/\S*)")
_PATH: Final = re.compile(r"(?:GET|OPTIONS|HEAD|https?://[^/]+)?(/\S*)")
"""Extracts a check's path. It accepts ``OPTIONS/replica``, a common typo that Patroni understands."""
_WRITE_NAME: Final = re.compile(r"primary|master|leader|write|rw|main(?!t)", re.IGNORECASE)
_READ_NAME: Final = re.compile(r"replica|standby|slave|secondary|read|(?<![a-z])ro(?![a-z])", re.IGNORECASE)
_POSTGRES_NAME: Final = re.compile(r"postgres|patroni|psql|pgsql|timescale|(?<![a-z])pg", re.IGNORECASE)
_POOLER_NAME: Final = re.compile(r"bouncer|pgpool|pgcat|odyssey|pooler|haproxy", re.IGNORECASE)
_POOLER_PORTS: Final = (6431, 6432, 6433, 9999)
_LOCAL: Final = ("localhost", "127.0.0.1", "::1", "0.0.0.0", "")
_CHECK_RULES: Final = {"httpchk": "http-check", "tcp-check": "tcp-check"}
_OTHER_CHECKS: Final = ("mysql-check", "redis-check", "smtpchk", "ldap-check", "spop-check")


def options_in(words: Sequence[str]) -> Iterator[tuple[int, str, str]]:
    """Yield the index, the name and the value of each server option on a line. A flag has the value ""."""
    index = _FIRST_OPTION.get(words[0], len(words))
    while index < len(words):
        name, value = words[index], "".join(words[index + 1 : index + 2])
        if _FLAGS.fullmatch(name) or _COMMON_OPTIONS.fullmatch(value):
            value = ""
        yield index, name, value
        index += 2 if value else 1


@dataclass(frozen=True, slots=True)
class Line:
    """A line of a section.

    Attributes:
        at: The line's location. ``at.key`` holds the first two words.
        is_certain: False if the line uses a variable that no file sets.
    """

    at: At
    words: Sequence[str]
    is_certain: bool = True

    def word_after(self, keyword: str) -> str:
        """Return the word that follows a keyword, or ""."""
        return self.words[self.words.index(keyword) + 1] if keyword in self.words[:-1] else ""

    def server_options(self) -> list[tuple[str, str]]:
        """Return the name and value of each option on a ``server``, ``server-template`` or ``default-server`` line."""
        return [(name, value) for _, name, value in options_in(self.words)]


@dataclass(frozen=True, slots=True)
class Server:
    """A backend server.

    Attributes:
        options: The value and location of each option, including the options from ``default-server``.
        is_certain: False if a variable that no file sets may change the server's address or options.
    """

    at: At
    name: str
    host: str
    port: int | None
    options: Mapping[str, tuple[str, At]]
    is_certain: bool = True

    def option(self, name: str) -> str:
        """Return an option's value, or "" if the option is missing or is a flag."""
        return self.options[name][0] if name in self.options else ""

    @property
    def is_enabled(self) -> bool:
        """Whether the server can receive clients: it is not disabled, and its weight is not 0."""
        return "disabled" not in self.options and self.option("weight") != "0"

    @property
    def is_pooler(self) -> bool:
        """Whether the server's port or host name suggests a connection pooler or another proxy."""
        return self.port in _POOLER_PORTS or _POOLER_NAME.search(self.host) is not None

    @property
    def database_host(self) -> str:
        """The host of the PostgreSQL server.

        If this server is a pooler and its health check goes to another host (``addr``), that host is assumed to run
        PostgreSQL.
        """
        checked = self.option("addr")
        return checked if self.is_pooler and checked not in _LOCAL else self.host


@dataclass(slots=True)
class CheckStep:
    """One connection of a health check. A server is up only if every step passes.

    Attributes:
        request: The line that sets the path.
        path: The path of the HTTP request: "" for the default, or None if the step sends no HTTP request.
    """

    connect: Line | None = None
    request: Line | None = None
    path: str | None = None
    expects: list[Line] = field(default_factory=list)

    @property
    def endpoint(self) -> str:
        """The request's path without the query string and the surrounding slashes."""
        return (self.path or "").split("?")[0].strip("/")


@dataclass
class Section:
    """A section of haproxy.cfg. ``inherited`` holds the lines of the ``defaults`` section that applies to it."""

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
        """Return the last line that begins with these words, which is the one in effect, or None."""
        return next(reversed(list(self.all(*beginning))), None)

    @property
    def is_disabled(self) -> bool:
        """Whether the ``disabled`` keyword turns the section off."""
        switches = [line.words[0] for line in self.all() if line.words[0] in _OPPOSITES]
        return switches[-1:] == ["disabled"]

    @cached_property
    def servers(self) -> list[Server]:
        """The section's servers. A ``default-server`` line applies only to the servers after it."""
        servers: list[Server] = []
        defaults: dict[str, tuple[str, At]] = {}
        are_defaults_certain = True
        for line in self.all():
            if line.words[0] == "default-server":
                defaults = _with_options(defaults, line)
                are_defaults_certain &= line.is_certain
            for name, host, port in _addresses(line):
                is_certain = are_defaults_certain and line.is_certain
                servers.append(Server(line.at, name, host, port, _with_options(defaults, line), is_certain))
        return servers

    @cached_property
    def check(self) -> Line | None:
        """The ``option`` line that selects the type of health check, or None."""
        kinds = ("httpchk", "pgsql-check", "tcp-check", "external-check", *_OTHER_CHECKS)
        lines = [line for line in self.all("option") if "".join(line.words[1:2]) in kinds]
        return lines[-1] if lines else None

    @cached_property
    def steps(self) -> list[CheckStep]:
        """The steps of the section's health check. There is at least one."""
        steps, has_begun = [CheckStep()], False
        for line in self._check_lines():
            action = "".join(line.words[1:2])
            if action == "httpchk":
                path = _path_in(line.words[2:4])
                if path or steps[0].path is None:
                    steps[0].request, steps[0].path = line, path
            elif action == "connect":
                if has_begun:
                    steps.append(CheckStep())
                steps[-1].connect = line
            elif action == "expect":
                steps[-1].expects.append(line)
            elif action.startswith("send"):
                requested = _requested_path(line)
                if requested or (requested is not None and steps[-1].path is None):
                    steps[-1].request, steps[-1].path = line, requested
            has_begun |= action in ("connect", "send", "expect")
        return steps

    def _check_lines(self) -> list[Line]:
        """Return the health check's ``option`` line and its rules.

        If the section has any such lines of its own, they replace the inherited ones. The exception is an inherited
        ``option httpchk`` line, which is kept if ``loses_request`` is true.
        """
        check = self.check
        keyword = _CHECK_RULES.get(check.words[1]) if check else None
        if check is None or keyword is None:
            return []
        own, inherited = (
            [line for line in lines if line is check or (line.words[0] == keyword and _is_step(line))]
            for lines in (self.lines, self.inherited)
        )
        return [check, *own] if self.loses_request else own or inherited

    @property
    def loses_request(self) -> bool:
        """Whether HAProxy 2.2 and later discard the check request that this section inherits from ``defaults``.

        This happens when ``option httpchk`` is inherited, and the section has an ``expect`` rule but no
        ``send`` rule. Older versions keep the request. This class does not know the version, and ``steps`` always
        keeps the request.
        """
        if self.check is None or self.check.words[1] != "httpchk" or self.check in self.lines:
            return False
        actions = {"".join(line.words[1:2]) for line in self.lines if line.words[0] == "http-check"}
        return "expect" in actions and "send" not in actions

    @cached_property
    def role_step(self) -> CheckStep:
        """The check step that asks whether a server is a primary or a standby, or else the first HTTP request."""
        return min(
            self.steps,
            key=lambda step: (
                step.path is None,
                not any(path in step.endpoint for path in WRITE_PATHS),
                step.endpoint != "",
                step.endpoint not in READ_PATHS,
            ),
        )

    @property
    def path(self) -> str | None:
        """The path that the HTTP health check requests, or None if the section has no HTTP check."""
        return self.role_step.path

    @property
    def endpoint(self) -> str:
        """The health check's path without the query string and the surrounding slashes."""
        return self.role_step.endpoint

    @property
    def is_inverted(self) -> bool:
        """Whether the section's check expects the literal status 503, or anything but 200."""
        expects = (line.words for line in self.role_step.expects if line.words[0] == "http-check")
        return any(("200" if "!" in words else "503") in words for words in expects)

    def check_port(self, server: Server) -> int | None:
        """Return the port of a server's health check, or None if the check uses the server's own port."""
        connect = self.role_step.connect
        port = (connect.word_after("port") if connect else "") or server.option("port")
        return int(port) if re.fullmatch("[0-9]{1,5}", port) and int(port) != server.port else None

    @cached_property
    def asks_patroni(self) -> bool:
        """Whether an HTTP check on a separate port seems to go to Patroni, judging by its port or its path."""
        ports = {self.check_port(server) for server in self.servers}
        if self.path is None or ports == {None}:
            return False
        is_local = any(server.option("addr") in ("127.0.0.1", "localhost") for server in self.servers)
        is_known = self.endpoint in (*WRITE_PATHS, *READ_PATHS)
        return PATRONI_PORT in ports or (is_known and not is_local)

    @property
    def may_lead_to_patroni(self) -> bool:
        """Whether the check's path suggests Patroni, but nothing else identifies the servers.

        For example, the check's port may be missing.
        """
        return self.leads_to == "unknown" and self.endpoint in _TELLING_PATHS

    @property
    def is_named_for_reads(self) -> bool:
        """Whether the section's name mentions reads or standbys."""
        return _READ_NAME.search(self.name) is not None

    @property
    def is_named_for_writes(self) -> bool:
        """Whether the section's name mentions only writes or the primary."""
        return _WRITE_NAME.search(self.name) is not None and not self.is_named_for_reads

    @property
    def role(self) -> str:
        """``READ`` if the health check, or failing that the name, points to standbys. Otherwise ``WRITE``."""
        if self.endpoint in (*WRITE_PATHS, *READ_PATHS):
            return WRITE if (self.endpoint in WRITE_PATHS) != self.is_inverted else READ
        return READ if self.is_named_for_reads and not _WRITE_NAME.search(self.name) else WRITE

    @cached_property
    def leads_to(self) -> str:
        """What the section's servers are: ``postgresql``, ``pooler``, ``other``, or ``unknown`` without evidence.

        A pooler counts as ``postgresql`` if its HTTP check uses another port. A disabled section is ``other``.
        """
        check = self.check.words[1] if self.check else ""
        ports = {server.port for server in self.servers}
        is_http = (mode := self.last("mode")) is not None and mode.words[-1] == "http"
        if check in _OTHER_CHECKS or self.is_disabled or ports <= OTHER_PORTS:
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


def _with_options(earlier: Mapping[str, tuple[str, At]], line: Line) -> dict[str, tuple[str, At]]:
    """Return ``earlier`` updated with a line's options. An option such as ``no-check`` removes its opposite."""
    options = dict(earlier)
    for name, value in line.server_options():
        opposite = name.removeprefix("no-") if name.startswith("no-") else f"no-{name}"
        options.pop(_OPPOSITES.get(name, opposite), None)
        options[name] = value, line.at
    return options


def _addresses(line: Line) -> Iterator[tuple[str, str, int | None]]:
    """Yield the name, the host and the port of a server, or of the first few slots of a ``server-template``."""
    match line.words:
        case ["server", name, address, *_]:
            yield name, *split_address(address)
        case ["server-template", prefix, count, address, *_] if slots := TEMPLATE_SLOTS.fullmatch(count):
            host, port = split_address(address)
            for slot in range(int(slots[1] or 1), int(slots[2]) + 1)[:TEMPLATE_SLOTS_MAX]:
                yield f"{prefix}{slot}", f"{host}#{slot}", port


def _is_step(rule: Line) -> bool:
    """Return whether an ``http-check`` or ``tcp-check`` rule is a step of the check, and so replaces inherited rules.

    ``http-check disable-on-404`` and ``send-state`` are only options, and keep the inherited rules.
    """
    return "".join(rule.words[1:2]) not in ("disable-on-404", "send-state")


def _path_in(words: Sequence[str]) -> str:
    """Return the first URL path among some words, or else the first word with a variable, or else ""."""
    paths = (match[1] for match in map(_PATH.match, words) if match)
    return next(paths, next((word for word in words if "$" in word), ""))


def _requested_path(send: Line) -> str | None:
    if send.words[0] == "tcp-check":
        request = _REQUEST.match(" ".join(send.words[2:]))
        return request[1] if request else None
    uri = send.word_after("uri") or send.word_after("uri-lf")
    return _path_in([uri]) or uri
