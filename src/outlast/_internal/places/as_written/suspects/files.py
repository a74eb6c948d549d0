"""Reads the user's files as lines with names, values and nesting, whatever their format."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.secrets import hide
from outlast._internal.base.secrets.names import is_password_file
from outlast._internal.base.secrets.variables import defined_secrets
from outlast._internal.deployment.hosts import HostFile, Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import SERVER_OWNERS
from outlast._internal.deployment.stack.facts import host_facts
from outlast._internal.places.as_written.steps.file_edits import FileEdit
from outlast._internal.places.as_written.steps.owners import is_server_file, owner_of
from outlast._internal.postgres.editing.diff import holds_secret

NODE: Final = "node"
_BYTES_MAX: Final = 200_000
_SETTING: Final = re.compile(
    r"(?:- |export |Environment=\"?)?(?P<name>%?[A-Za-z_*][\w.-]*)(?:\s*=\s*|:\s+|:$|\s+|$)(?P<value>.*)"
)
_COMMENT: Final = re.compile(r"^\s*(?:#(?!!/)|;(?!;)).*|\s+#[^'\"]*$")
_CONTINUED: Final = re.compile(r"\b(if|then|else|fi|do|done|case|esac)\b|<<|[\\{}()|&;]$(?<!\w[})])")
_SECTION: Final = re.compile(r"\[([\w .-]+)\]")


@dataclass(frozen=True, slots=True)
class FileLine:
    """A line that is neither blank nor a comment.

    Attributes:
        index: Its position in the file, from 0.
        raw: The line as written, with its ending.
        text: The line without indentation, comment and repeated spaces.
        parents: The section and the lines below which it is indented.
    """

    index: int
    raw: str
    text: str
    parents: tuple[str, ...] = ()
    is_secret: bool = False

    @property
    def indent(self) -> int:
        return len(self.raw) - len(self.raw.lstrip())

    @property
    def name(self) -> str:
        """The setting's name, or "" if the line does not start with one."""
        setting = _SETTING.fullmatch(self.text)
        return setting["name"] if setting else ""

    @property
    def value(self) -> str:
        setting = _SETTING.fullmatch(self.text)
        return setting["value"].strip("'\"") if setting else self.text

    @property
    def is_continued(self) -> bool:
        """Whether this line of a script may not make sense without its neighbours."""
        return bool(_CONTINUED.search(self.text))

    def rewritten(self, raw: str) -> FileLine:
        """Return the line with other content."""
        return FileLine(self.index, raw, _plain_text(raw), self.parents, self.is_secret)


@dataclass(frozen=True, slots=True, eq=False)
class LinedFile:
    """One of the user's files.

    Attributes:
        host: The host that has it, or "" if all hosts share it.
        path: Its path on that host.
        origin: Its path on this machine.
        programs: The programs whose behaviour it decides.
        role: A value that is equal on the hosts whose copies of the file should be alike.
    """

    host: str
    path: str
    origin: str
    programs: tuple[str, ...]
    is_script: bool
    role: str
    lines: Sequence[FileLine]

    def has_line(self, line: FileLine) -> bool:
        return any(own.text == line.text for own in self.lines)


def read_lined_files(stack: Stack) -> list[LinedFile]:
    """Return the user's text files that a lab runs. A file that several hosts share appears once."""
    uses: dict[str, list[tuple[StackHost, str]]] = {}
    for host in stack.hosts:
        for path, file in host.files.items():
            # Without a directory for each host, a file may have been derived from another, such as a Compose file.
            is_verbatim = stack.is_by_host or _read_text(file.origin).encode() == file.written_content
            if file.origin and is_verbatim:
                uses.setdefault(file.origin, []).append((host, path))
    files = []
    for (host, path), *others in uses.values():
        programs = _find_programs(host, path)
        role = _find_role(stack, host, programs)
        files.append(_read_file("" if others else host.name, path, host.files[path], programs, role))
    if live := stack.live_settings:
        files.append(_read_file("", Path(live.origin).name, live, ("patroni", "postgres")))
    return files


def split_lines(text: str) -> list[str]:
    """Split at line feeds only, as diffs do, and keep the endings."""
    return re.findall(r"[^\n]*\n|[^\n]+", text)


def _read_text(origin: str) -> str:
    """Return "" for a file that is gone, large or not UTF-8, since no diff can change it."""
    try:
        if Path(origin).stat().st_size > _BYTES_MAX:
            return ""
        return Path(origin).read_bytes().decode()
    except (OSError, UnicodeDecodeError):
        return ""


def _find_role(stack: Stack, host: StackHost, programs: Sequence[str]) -> str:
    """A monitor's or a witness's server is no peer of a node's. A proxy or a DCS is the same wherever it runs."""
    if programs and {"postgres", "repmgrd"}.isdisjoint(programs):
        return programs[0]
    facts = host_facts(host)
    deployment = Deployment.of(stack)
    if host.name in deployment.witness_hosts or (
        deployment.monitor and deployment.monitor.service.host is host
    ):
        return "arbiter"
    return NODE if facts["port"] else " ".join(sorted(facts["units"]))


def _find_programs(host: StackHost, path: str) -> tuple[str, ...]:
    unchanged = FileEdit(host, path, path, [], [])
    if is_server_file(unchanged):
        return ("postgres",)
    owner = owner_of(unchanged)
    if owner is None or not owner.program:
        return ()
    if owner.program in SERVER_OWNERS:
        return (owner.program, "postgres")
    return (owner.program,)


def _read_file(host: str, path: str, file: HostFile, programs: tuple[str, ...], role: str = "") -> LinedFile:
    text = _read_text(file.origin)
    raw = split_lines(text)
    is_script = text.startswith("#!") or path.endswith(".sh")
    secrets = defined_secrets(path, text) if is_script else []
    public = set() if is_password_file(path, text) else set(split_lines(hide(text, secrets)))
    return LinedFile(host, path, file.origin, programs, is_script, role, list(_parse(raw, public)))


def _parse(raw_lines: Sequence[str], public: set[str]) -> Iterator[FileLine]:
    section: tuple[str, ...] = ()
    enclosing: list[FileLine] = []
    for index, raw in enumerate(raw_lines):
        line = FileLine(index, raw, _plain_text(raw))
        if not line.text:
            continue
        if heading := _SECTION.fullmatch(line.text):
            section = (heading[1],)
        while enclosing and not is_nested(line, enclosing[-1]):
            enclosing.pop()
        parents = (*section, *(parent.text.rstrip(" :{") for parent in enclosing))
        is_secret = raw not in public or holds_secret(raw) or any(parent.is_secret for parent in enclosing)
        enclosing.append(FileLine(index, raw, line.text, parents, is_secret))
        yield enclosing[-1]


def is_nested(line: FileLine, parent: FileLine) -> bool:
    """Return whether a line belongs to the block that an earlier line opens."""
    if line.indent != parent.indent:
        return line.indent > parent.indent
    is_item = line.text.startswith("- ") and parent.text.endswith(":") and not parent.text.startswith("- ")
    return is_item or (line.text == "}" and parent.text.endswith("{"))


def _plain_text(raw: str) -> str:
    return " ".join(_COMMENT.sub("", raw.rstrip()).split())
