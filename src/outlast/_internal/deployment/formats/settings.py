"""Defines ``FileSetting``: a setting in one of the user's files, in any format, together with its file and line."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.conf import with_assignment
from outlast._internal.deployment.formats.manifests import resources_in, with_resource_values
from outlast._internal.deployment.formats.yaml_editing import with_values

Edit = Callable[[str], str]
"""A function that takes a file's text and returns the corrected text. It may raise NotEditableError."""
MANIFEST: Final = "manifest"
"""The ``kind`` of a setting in a Kubernetes resource. Such a setting's path is relative to the resource."""
YAML_KINDS: Final = ("patroni", "patronictl", "vip-manager")
_SWITCHES: Final = {"true": "on", "yes": "on", "false": "off", "no": "off"}


@dataclass(frozen=True, slots=True)
class FileSetting:
    """A setting in a user's file. A missing setting has the value None and the line of its section.

    Attributes:
        kind: The format of the file.
        is_certain: False if something that the review cannot read may override the setting.
    """

    kind: str
    file: str
    line: int | None = None
    path: tuple[str | int, ...] = ()
    value: Any = None
    is_certain: bool = True

    def __bool__(self) -> bool:
        return self.value is not None

    @property
    def key(self) -> str:
        """The setting's dotted name, without the indexes of lists."""
        return ".".join(part for part in self.path if isinstance(part, str))

    @property
    def text(self) -> str:
        """The setting's value as text."""
        return str(self.value) if self else ""

    @property
    def word(self) -> str:
        """The value in lower case, with booleans normalised to ``on`` and ``off``."""
        return _SWITCHES.get(self.text.lower(), self.text.lower())

    @property
    def is_on(self) -> bool:
        """Whether the value is a boolean that is true."""
        return self.word in ("on", "1")

    def number(self, default: int) -> int:
        """Return the value as an integer, or ``default`` if it is not an integer."""
        return int(self.text) if re.fullmatch(r"-?[0-9]{1,18}", self.text) else default

    def set_to(self, value: Any) -> Edit:
        """Return the edit that sets this setting to ``value``."""
        if self.kind == MANIFEST:
            return ResourceEdit(self, value)
        if self.kind in YAML_KINDS:
            return lambda text: with_values(text, {self.path: value})
        if self.kind == "environment":  # The variable is in a unit, a Compose file or an environment file.
            return self.substitute(rf"(?<=[=:\s\"']){re.escape(self.text)}(?![^\s\"',}}])", str(value))
        return lambda text: with_assignment(text, str(self.path[-1]), value, self.kind)

    def substitute(self, pattern: str, new: str) -> Edit:
        """Return the edit that replaces the first match of ``pattern`` on the setting's line."""

        def edit(text: str) -> str:
            lines, index = text.split("\n"), (self.line or 1) - 1
            lines[index] = re.sub(pattern, lambda _: new, lines[index], count=1)
            return "\n".join(lines)

        return edit

    def renamed(self, name: str) -> Edit:
        """Return the edit that renames the setting's key to ``name``."""
        return self.substitute(rf"(?i)\b{re.escape(str(self.path[-1]))}\b", name)


@dataclass(frozen=True, slots=True)
class ResourceEdit:
    """The edit that gives a setting of a Kubernetes resource a value."""

    setting: FileSetting
    value: Any

    def __call__(self, text: str) -> str:
        """Return the file's corrected text. Raises NotEditableError and ConfigError."""
        at = self.setting
        resources = resources_in(Source(at.file, text))
        own = next(resource for resource in resources if resource.line_of(*at.path) == at.line)
        return with_resource_values(text, own, {at.path: self.value})


@dataclass(eq=False, slots=True)
class FileSettings:
    """The settings of a file or a section, by dotted key. ``host`` is the file's host, or "" if that is unknown."""

    root: FileSetting
    entries: dict[str, FileSetting] = field(default_factory=dict)
    host: str = ""

    def __getitem__(self, key: str) -> FileSetting:
        if key in self.entries:
            return self.entries[key]
        section, _, name = key.rpartition(".")
        parent = self[section] if section else self.root
        return FileSetting(
            parent.kind, parent.file, parent.line, (*parent.path, name), None, parent.is_certain
        )

    def below(self, key: str) -> FileSettings:
        """Return the settings in the section ``key``, with keys relative to that section."""
        prefix = f"{key}."
        inner = {
            name.removeprefix(prefix): setting
            for name, setting in self.entries.items()
            if name.startswith(prefix)
        }
        return replace(self, root=self[key], entries=inner)
