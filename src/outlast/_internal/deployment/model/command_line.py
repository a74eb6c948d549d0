"""Reads the flags and variables of an etcd, Consul or vip-manager unit, and records where each one is set."""

from __future__ import annotations

import re
from collections.abc import Collection

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.options import parse_flags, statements_in, without_shell
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.units import Directive, command, load_unit, split
from outlast._internal.deployment.services import HostService


class ServiceCommand:
    """A service's command line as the user wrote it.

    Undefined variables and systemd's hostname specifier ``%H`` are left unexpanded.

    Attributes:
        script: The wrapper script that starts the program, or None if the unit runs the program directly.
        is_complete: Whether all of the program's flags and variables are known.
    """

    def __init__(self, service: HostService) -> None:
        self._host, self._program = service.host, service.program
        unit = load_unit(service.unit.name, self._host.files, self._text, "%H") or service.unit
        self._variables = unit.variables(self._text)
        values = {name: assignment.value for name, assignment in self._variables.items()}
        line = unit.get("ExecStart")
        undefined = {name: f"${name}" for name in re.findall(r"\$\{?(\w+)", line)}
        self.argv = without_shell(command(line, undefined | values)[1])
        scripts = [word for word in self.argv[:2] if self._text(word).startswith("#!")]
        self.script: Source | None = self._host.files[scripts[0]].as_written if scripts else None
        files = unit.all("EnvironmentFile")
        lacks_file = any(not path.startswith("-") and path not in self._host.files for path in files)
        self.is_complete = not lacks_file and not scripts and self._runs_program()
        if self.script:
            self.argv += self._command_in(self.script.text)
        directives = [*unit.directives.get("Environment", ()), *unit.directives.get("ExecStart", ())]
        paths = [
            *(directive.path for directive in directives),
            *(path.lstrip("-") for path in files),
            *scripts,
        ]
        self._start = unit.directives.get("ExecStart", [])[-1:]
        self._places = {
            statement.key.lstrip("-"): Directive(statement.value, path, statement.line)
            for path in dict.fromkeys(paths)
            for statement in statements_in(self._text(path))
        }

    def _text(self, path: str) -> str:
        return self._host.files[path].as_written.text if path in self._host.files else ""

    def _runs_program(self) -> bool:
        """Return whether the unit runs the program directly.

        A wrapper is ignored unless it has options, as in ``docker run -e``, which can pass further variables and
        files to the program.
        """
        before = [word.rpartition("/")[2] for word in self.argv]
        if self._program not in before:
            return False
        return not any(word.startswith("-") for word in self.argv[: before.index(self._program)])

    def _command_in(self, script: str) -> list[str]:
        start = re.compile(rf"(?<![\w.-]){self._program} +(?=agent|gateway|grpc-proxy|-).*")
        commands = start.findall(code_of(script).replace("\\\n", " "))
        return split(commands[-1]) if commands else []

    def _setting(self, key: str, value: str, place: Directive) -> FileSetting:
        file = self._host.origin_of(place.path)
        return FileSetting(self._program, file, place.line, (key,), value, self.is_complete)

    def flags(self, switches: Collection[str] = ()) -> list[tuple[str, FileSetting]]:
        """Return the name and the setting of each flag, in order.

        Args:
            switches: The names of the boolean flags, which never take the next argument as their value.
        """
        return [
            (name, self._setting(f"--{name}", value, self._places.get(name) or self._start[0]))
            for name, value in parse_flags(self.argv, switches)
        ]

    def variables(self, prefix: str) -> dict[str, FileSetting]:
        """Return the variables that start with ``prefix``.

        Empty ones are omitted, as the programs treat them as unset.
        """
        return {
            name: self._setting(name, assignment.value, assignment)
            for name, assignment in self._variables.items()
            if name.startswith(prefix) and assignment.value
        }
