"""haproxy.cfg: how servers are checked, how long is waited, and which nodes there are.

Source: HAProxy configuration manual, "Proxies", "server and default-server options".
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from pydantic import JsonValue

from outlast.config.importers.base import At, Source, shown
from outlast.plugins.postgres.importers.draft import LOOPBACK, Draft, host_and_port

WRITE, READ = "write_check", "read_check"
"""Which check of ours a section's is."""

_SECTIONS: Final = (
    *(
        "global",
        "defaults",
        "frontend",
        "backend",
        "listen",
        "userlist",
        "peers",
        "resolvers",
        "mailers",
        "ring",
    ),
    *("program", "cache", "http-errors", "log-forward", "crt-store", "traces"),
)
_WRITE_PATHS: Final = ("primary", "master", "leader", "read-write", "standby-leader", "")
_WRITE_NAME: Final = re.compile(r"primary|master|leader|write|rw|main", re.IGNORECASE)
_READ_NAME: Final = re.compile(r"replica|standby|slave|secondary|read|ro(?![a-z])", re.IGNORECASE)
_REQUEST: Final = re.compile(r"(?:GET|OPTIONS|HEAD) (/\S*)")
_TIMEOUTS: Final = ("connect", "check", "queue", "client", "server")
_BALANCE: Final = ("roundrobin", "static-rr", "leastconn", "first", "source")
_SERVER_WORDS: Final = {
    "inter": "inter",
    "fastinter": "fastinter",
    "downinter": "downinter",
    "fall": "fall",
    "rise": "rise",
}
_UNSAID: Final[Mapping[str, JsonValue]] = {"inter": "2s", "fall": 3, "rise": 2, "shutdown_sessions": False}
"""HAProxy's own, for what a file does not say."""
_REST: Final[Mapping[str, str]] = {
    **dict.fromkeys(
        ("log", "log-format", "log-tag", "user", "group", "chroot", "daemon", "pidfile"), "the lab decides it"
    ),
    **dict.fromkeys(
        ("stats", "nbproc", "nbthread", "cpu-map", "ulimit-n", "external-check"), "the lab decides it"
    ),
    **dict.fromkeys(
        ("acl", "use_backend", "tcp-request", "http-request"),
        "the lab's ports lead to the primary or to the standbys, without rules",
    ),
}


@dataclass(frozen=True, slots=True)
class Line:
    """A line of a section. at.key: its first words."""

    at: At
    words: Sequence[str]


@dataclass(slots=True)
class Section:
    """A section with its lines."""

    kind: str
    name: str
    at: At
    lines: list[Line] = field(default_factory=list)

    def all(self, *beginning: str) -> Iterator[Line]:
        """Yield the lines that begin with these words."""
        return (line for line in self.lines if tuple(line.words[: len(beginning)]) == beginning)

    @property
    def path(self) -> str | None:
        """The path that its HTTP check asks for, None where it has none."""
        for line in self.all("tcp-check", "send"):  # HTTP by hand: GET\\ /primary\\ HTTP/1.1…
            if match := _REQUEST.match(line.words[-1]):
                return match[1]
        if not any(self.all("option", "httpchk")):
            return None
        for line in self.lines:
            if line.words[:2] == ["option", "httpchk"] and len(line.words) > 2:
                return line.words[2] if line.words[2].startswith("/") else "".join(line.words[3:4])
            if line.words[:2] == ["http-check", "send"] and "uri" in line.words[:-1]:
                return line.words[line.words.index("uri") + 1]
        return ""

    @property
    def role(self) -> str | None:
        """Which port of the lab it is, None where it leads to no servers."""
        if not any(self.all("server")) and not any(self.all("server-template")):
            return None
        asked = (self.path or "").strip("/").split("?")[0]
        if asked in _WRITE_PATHS and asked:
            return WRITE
        if asked and asked not in _WRITE_PATHS:
            return READ
        return READ if _READ_NAME.search(self.name) and not _WRITE_NAME.search(self.name) else WRITE


class HaproxyImporter:
    """Reads an haproxy.cfg."""

    name = "haproxy"
    rank = 60

    def fits(self, source: Source) -> bool:
        """It has a section of proxies."""
        return re.search(r"^(listen|backend|frontend|defaults)\b", source.text, re.M) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Take servers as nodes, and checks and times as settings of the lab's HAProxy."""
        sections = list(_sections(source))
        proxies = [proxy for proxy in sections if proxy.role is not None]
        if not proxies:
            raise At(source.file, None, "").error(
                "names no servers", hint="a server line per node is what is read"
            )
        draft.service("haproxy", "haproxy", proxies[0].at)
        seen: set[str] = set()
        for section in sorted(proxies, key=lambda proxy: proxy.role or "", reverse=True):
            role = section.role or WRITE
            if role in seen:
                draft.leave_out(
                    section.at, f"a lab's HAProxy has one port for {'writes' if role == WRITE else 'reads'}"
                )
                _servers(draft, section)
                continue
            seen.add(role)
            _proxy(draft, section, role)
        for section in sections:
            if section not in proxies:
                _other(draft, section)
        _say_unsaid(draft, proxies[0].at)


def _sections(source: Source) -> Iterator[Section]:
    here: Section | None = None
    for number, text in enumerate(source.text.splitlines(), start=1):
        try:
            tokens = shlex.split(text, comments=True)
        except ValueError:
            tokens = text.split("#", 1)[0].split()
        if not tokens:
            continue
        at = At(source.file, number, " ".join(tokens[:2]))
        if tokens[0] in _SECTIONS and not text[:1].isspace():
            if here is not None:
                yield here
            here = Section(tokens[0], "".join(tokens[1:2]), At(source.file, number, " ".join(tokens[:2])))
        elif here is None:
            raise at.error("stands before any section", hint="a file begins with global, defaults or a proxy")
        else:
            here.lines.append(Line(at, tokens))
    if here is not None:
        yield here


def _proxy(draft: Draft, section: Section, role: str) -> None:
    path = section.path
    port_8008 = any("8008" in line.words for line in (*section.all("server"), *section.all("tcp-check")))
    elsewhere = any(
        "addr" in line.words for line in section.all("server")
    )  # a program of the person's is asked
    is_patroni = port_8008 or (path not in (None, "", "/") and not elsewhere)
    draft.claim("patroni" if is_patroni else "streaming", 5 if path else 2, section.at)
    draft.accept(section.at, f"the lab's port for {'writes' if role == WRITE else 'reads'}")
    for line in section.lines:
        if line.words[0] in ("server", "server-template"):
            continue
        if line.words[:2] == ["option", "httpchk"]:
            if path:
                draft.take(line.at, ("haproxy", role), path)
            else:
                draft.accept(line.at, "nodes are asked over HTTP for the port's role")
        elif line.words[0] in ("tcp-check", "http-check"):
            draft.accept(line.at, "the lab's check: 200, or the node is down")
        elif line.words[0] == "option" and line.words[1:2] in (
            ["pgsql-check"],
            ["tcp-check"],
            ["external-check"],
        ):
            if path is not None:
                draft.take(line.at, ("haproxy", role), path)
            else:
                draft.change(
                    line.at,
                    f"{line.words[1]} cannot tell a primary from a standby: the lab's HAProxy asks over HTTP",
                )
        elif line.words[0] == "bind":
            purpose = "" if role == WRITE else "/read"
            name = "haproxy" + purpose
            _bound(draft, line, purpose)
            draft.change(line.at, f'a free port on 127.0.0.1, unless ports: {{"{name}": …}} names one')
        else:
            _setting(draft, line)
    _servers(draft, section)


def _bound(draft: Draft, line: Line, purpose: str) -> None:
    """Remember what a port of HAProxy's is for: a docker-compose.yml publishes it by its number."""
    if len(line.words) > 1 and (port := host_and_port(line.words[1])[1]) is not None:
        draft.binds[port] = purpose


def _servers(draft: Draft, section: Section) -> None:
    for line in section.all("server-template"):
        draft.leave_out(line.at, "its servers are found by DNS: say how many with --nodes")
    for line in section.all("server"):
        if len(line.words) < 3:
            raise line.at.error("names no address", hint="server NAME ADDRESS:PORT [check …]")
        host, port = host_and_port(line.words[2], 5432)
        known = port if port == 5432 or host in LOOPBACK else None
        node = draft.node(line.words[1], host, known, line.at)
        if port in (6432, 6431):
            draft.change(
                line.at,
                f"the node {node.name}, reached directly: in the lab PgBouncer is in front of HAProxy, not behind it",
            )
        else:
            draft.accept(line.at, f"the node {node.name}")
        _server_words(draft, line, line.words[3:])


def _server_words(draft: Draft, line: Line, options: Sequence[str]) -> None:
    left = list(options)
    while left:
        word = left.pop(0)
        if word in _SERVER_WORDS and left:
            value = left.pop(0)
            number = word in ("fall", "rise")
            draft.take(line.at, ("haproxy", word), int(value) if number and value.isdecimal() else value)
        elif word == "maxconn" and left:
            value = left.pop(0)
            draft.take(line.at, ("haproxy", "server_maxconn"), int(value) if value.isdecimal() else value)
        elif word == "on-marked-down" and left:
            draft.take(line.at, ("haproxy", "shutdown_sessions"), left.pop(0) == "shutdown-sessions")
        elif word in ("check", "no-check", "check-ssl"):
            continue
        elif word in (
            "port",
            "addr",
            "weight",
            "maxqueue",
            "resolve-prefer",
            "resolvers",
            "init-addr",
            "slowstart",
            "verify",
            "on-marked-up",
            "ca-file",
        ):
            value = left.pop(0) if left else ""
            if word not in ("port", "addr"):
                draft.leave_out(line.at, f"{word} {shown(value)}: not a setting of the lab's HAProxy")
        elif word == "backup":
            draft.leave_out(line.at, "backup: the lab's reads go to the primary only while no standby is up")
        else:
            draft.leave_out(line.at, f"{shown(word)}: not a setting of the lab's HAProxy")


def _setting(draft: Draft, line: Line) -> None:
    tokens = line.words
    value = tokens[-1] if len(tokens) > 1 else ""
    if tokens[0] == "timeout" and tokens[1:2] and tokens[1] in _TIMEOUTS and len(tokens) == 3:
        draft.take(line.at, ("haproxy", f"timeout_{tokens[1]}"), value)
    elif tokens[0] == "retries" and value.isdecimal():
        draft.take(line.at, ("haproxy", "retries"), int(value))
    elif tokens[0] == "balance" and value in _BALANCE:
        draft.take(line.at, ("haproxy", "balance"), value)
    elif tokens[0] == "default-server":
        _server_words(draft, line, tokens[1:])
    elif tokens == ["mode", "tcp"] or tokens[0] == "default_backend":
        draft.accept(line.at, "the same in the lab")
    else:
        draft.leave_out(line.at, _REST.get(tokens[0], "not a setting of the lab's HAProxy"))


def _other(draft: Draft, section: Section) -> None:
    """Read a section that leads to no servers: global, defaults, the front of a back end, statistics."""
    for line in section.lines:
        if (
            section.kind == "global"
            and line.words[0] == "maxconn"
            and line.words[1:2]
            and line.words[1].isdecimal()
        ):
            draft.take(line.at, ("haproxy", "maxconn"), int(line.words[1]))
        elif line.words[0] == "bind":
            if any(section.all("stats")):
                _bound(draft, line, "/stats")
            draft.leave_out(line.at, "the lab's HAProxy has its own ports for writes, reads and statistics")
        elif line.words[0] == "maxconn":
            draft.leave_out(line.at, "the lab has one limit: maxconn of global")
        elif section.kind in ("global", "defaults", "frontend"):
            _setting(draft, line)
        else:
            draft.leave_out(line.at, f"part of {section.kind} {section.name}, which has no servers")


def _say_unsaid(draft: Draft, at: At) -> None:
    """Set what the file leaves to HAProxy: a lab's own defaults are quicker than HAProxy's."""
    unsaid: dict[str, JsonValue] = {
        name: value for name, value in _UNSAID.items() if ("haproxy", name) not in draft.settings
    }
    inter = draft.settings.get(("haproxy", "inter"), (_UNSAID["inter"], at))[0]
    for name in ("fastinter", "downinter", "timeout_check"):
        if ("haproxy", name) not in draft.settings:
            unsaid[name] = inter
    for name, value in unsaid.items():
        draft.take(
            At(at.file, None, name),
            ("haproxy", name),
            value,
            f"haproxy.{name}: {shown(value)}, HAProxy's default",
        )
