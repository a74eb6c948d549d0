"""Parses a ``.pgaf`` file, a pg_auto_failover test specification, into cluster members and ordered test steps."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Final

from lark import Lark, Token, Tree, UnexpectedInput

from outlast._internal.base.config.document import did_you_mean, read_text
from outlast._internal.base.errors import ConfigError

MONITOR: Final = "monitor"
SERVICES_MAX: Final = 32
_IMAGE: Final = re.compile(r'(?<!\S)(image(?!\s+"pgaf:current")|image-target|bind-source)(?!\S)')
_MANUAL: Final = f"for the supported syntax, see {Path(__file__).with_name('grammar.lark')}"


@dataclass(frozen=True, slots=True)
class PgafMember:
    """A monitor or a data node.

    Attributes:
        formation: The node's formation, or None for a monitor.
        options: The cluster's options and the member's own, by keyword. An option without a value maps to "".
        volumes: The absolute paths of additional directories.
    """

    name: str
    formation: str | None
    options: Mapping[str, str]
    volumes: tuple[str, ...] = ()

    @property
    def citus_role(self) -> str | None:
        """``coordinator`` or ``worker``; None for a member without Citus."""
        return next((role for role in ("coordinator", "worker") if role in self.options), None)

    @property
    def group(self) -> int:
        """The member's replication group within its formation."""
        return int(self.options.get("group", 0))

    @property
    def verifies(self) -> bool:
        """Whether the member verifies certificates, in which case a certificate authority is needed."""
        return self.options["ssl"] in ("verify-ca", "verify-full")


@dataclass(frozen=True, slots=True)
class StateGoal:
    """A state that a node must reach.

    Attributes:
        assigned: True if the goal is met once the monitor has assigned the state, even if the node has not reached
            it yet.
    """

    node: str
    assigned: bool
    state: str


@dataclass(frozen=True, slots=True)
class PgafCommand:
    """One command of a step.

    Attributes:
        kind: The alias of the grammar rule that matched the command.
        arguments: The values that the rule captures.
        text: The command's source text, with whitespace collapsed.
    """

    kind: str
    arguments: tuple[Any, ...]
    line: int
    text: str


Commands = tuple[PgafCommand, ...]


@dataclass(frozen=True, slots=True)
class PgafFile:
    """A parsed ``.pgaf`` test specification.

    Attributes:
        members: The monitors, followed by the data nodes.
        formations: The settings of each formation, by name.
        steps: The name and the commands of each step, including setup and teardown.
    """

    path: Path
    members: tuple[PgafMember, ...]
    formations: Mapping[str, Mapping[str, str]]
    steps: tuple[tuple[str, Commands], ...]


def load_pgaf(path: Path) -> PgafFile:
    """Read a specification. Raises ConfigError, with the line, if it is malformed or a lab cannot run it."""
    return _PgafReader(path, read_text(path)).read()


@cache
def _parser() -> Lark:
    return Lark.open("grammar.lark", rel_to=__file__, parser="lalr", propagate_positions=True)


class _PgafReader:
    def __init__(self, path: Path, text: str) -> None:
        self._path, self._text = path, text
        self._services: list[str] = []

    def read(self) -> PgafFile:
        self._refuse_images()
        try:
            tree: Any = _parser().parse(self._text)
        except UnexpectedInput as error:
            rest = self._text[error.pos_in_stream :].partition("\n")[0][:60]
            raise self._error(f"syntax error at {rest!r}", error.line, _MANUAL) from None
        cluster, *blocks, sequence = tree.children
        members = tuple(self._members(cluster))
        self._services = [member.name for member in members]
        if not 0 < len(members) == len(set(self._services)) <= SERVICES_MAX:
            raise self._error(
                f"must define 1 to {SERVICES_MAX} members with distinct names", cluster.meta.line
            )
        if any(member.options["auth"] == "cert" and not member.verifies for member in members):
            raise self._error("auth cert requires ssl verify-ca or verify-full", cluster.meta.line)
        bodies: dict[str, Commands] = {}
        for name, body in (block.children for block in blocks):
            if name in bodies:
                raise self._error(f"{name} is defined twice", name.line)
            bodies[str(name)] = self._value(body)
        steps = [str(block.children[0]) for block in blocks if block.data == "step"]
        order = (
            steps if sequence is None else [self._known(name, steps, "step") for name in sequence.children]
        )
        if not order:
            raise self._error("defines no steps to run", None)
        formations = {
            str(formation.children[0] or "default"): self._options(formation, "setting")
            for formation in cluster.find_data("formation")
        }
        named = tuple((name, bodies[name]) for name in ("setup", *order, "teardown") if name in bodies)
        return PgafFile(self._path, members, formations, named)

    def _refuse_images(self) -> None:
        for number, line in enumerate(self._text.splitlines(), start=1):
            if re.match(r"\s*(setup|teardown|step)\b", line):
                return
            if _IMAGE.search(line.partition("#")[0]):
                raise self._error("requires a container image, which labs do not support", number, _MANUAL)

    def _members(self, cluster: Any) -> Iterator[PgafMember]:
        shared = {"ssl": "self-signed", "auth": "trust", **self._options(cluster, "option")}
        if MONITOR in shared:
            yield PgafMember(MONITOR, None, shared)
        for spare in cluster.find_data("spare"):
            yield PgafMember(str(spare.children[0]), None, {**shared, "stopped": ""})
        for formation in cluster.find_data("formation"):
            name = formation.children[0]
            for node in formation.find_data("node"):
                paths = [
                    rule.children[2] for rule in node.find_data("modifier") if rule.children[0] == "volume"
                ]
                for path in paths:
                    if not re.fullmatch(r"(/\w[\w.-]*)+", self._value(path)):
                        raise self._error(
                            f"{path} must be an absolute path without special characters", path.line
                        )
                options = {**shared, **self._options(node, "modifier")}
                yield PgafMember(
                    str(node.children[0]), str(name or "default"), options, (*map(self._value, paths),)
                )

    def _options(self, tree: Tree[Any], rule: str) -> dict[str, str]:
        options: dict[str, str] = {}
        for key, *rest in ([*map(self._value, option.children)] for option in tree.find_data(rule)):
            if "deferred" in (key, *rest):
                options |= dict.fromkeys(
                    {"create", "launch"} & {key, *rest} or ("create", "launch"), "deferred"
                )
            else:
                options[key] = rest[0] if rest else ""
        return options

    def _value(self, part: Any) -> Any:
        if isinstance(part, Token):
            quoted = {"STRING": part[1:-1], "BRACES": part[1:-1].strip()}
            return float(part.rstrip("s")) if part.type == "SECONDS" else quoted.get(part.type, str(part))
        if part is None:
            return None
        values = tuple(map(self._value, part.children))
        match part.data:
            case "body" | "names":
                return values
            case "goal":
                return StateGoal(values[0], values[1] != "state", values[2])
            case "service":
                return self._known(part.children[0], self._services, "service")
            case "program":
                try:
                    argv = shlex.split(values[1], comments=True)
                except ValueError as error:
                    raise self._error(str(error).lower(), part.meta.line) from None
                if not argv:
                    raise self._error("the command does not specify a program to run", part.meta.line)
                return self._known(part.children[0], self._services, "service"), *argv
        text = " ".join(self._text[part.meta.start_pos : part.meta.end_pos].split())
        return PgafCommand(str(part.data), values, part.meta.line, text)

    def _known(self, name: Token, names: list[str], what: str) -> str:
        if name not in names:
            raise self._error(f"unknown {what} {name}", name.line, did_you_mean(name, names))
        return str(name)

    def _error(self, reason: str, line: int | None, hint: str | None = None) -> ConfigError:
        return ConfigError(reason, file=str(self._path), line=line, hint=hint)
