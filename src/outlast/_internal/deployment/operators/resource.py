"""Reads the values of a Kubernetes resource. A value is unknown if a template or an overlay may still change it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.formats.templates import ANY_PLACEHOLDER
from outlast._internal.deployment.formats.manifests import ManifestResource
from outlast._internal.deployment.formats.settings import MANIFEST, FileSetting
from outlast._internal.deployment.formats.unknown import VARIABLE, UnknownCause, UnknownValueError

_OTHER_PLACEHOLDER: Final = re.compile(r'<[^<>\n]+>|\{(?!\s*")[^{}\n]*\}|%(\(\w+\))?[sd]\b|^ENC\[|\$\{')
"""Matches placeholders such as ``<name>``, ``{name}`` and ``%s``, and SOPS-encrypted values, but no JSON object."""
_QUANTITY: Final = re.compile(r"(\d{1,20}(?:\.\d+)?)(?:([kKMGTP])(i?))?")


FRAGMENT: Final = UnknownCause("this is only a part of a resource, such as a patch")


@dataclass(frozen=True, slots=True)
class ResourceChange:
    """A part of a resource that an overlay, such as a Kustomize patch, may change.

    The change may affect the value at ``path`` or any value below it. The empty path stands for the whole resource.
    """

    path: tuple[str, ...]
    cause: UnknownCause

    def affects(self, path: Path, *, with_content: bool) -> bool:
        """Return whether the change may affect the value at ``path`` or, if ``with_content``, any value below it."""
        is_above = len(self.path) <= len(path)
        return (is_above or with_content) and all(
            changed == str(key) for changed, key in zip(self.path, path, strict=False)
        )


class WrongTypeError(Exception):
    """Raised when a value does not have the type that the resource's definition requires."""

    def __init__(self, at: FileSetting, expected: str) -> None:
        super().__init__(at.key)
        self.at = at
        self.expected = expected


@dataclass(eq=False)
class ResourceValues:
    """A Kubernetes resource, with the changes that overlays may make before it is applied.

    The method ``at``, and methods such as ``integer`` and ``switch``, raise UnknownValueError if the final value is
    not known, so that a rule cannot rely on a placeholder by mistake. The method ``place`` returns a value as it is
    written, without that check.

    Attributes:
        overlays: The Kustomize, Flux and Argo CD files that deploy the resource.
        patch_files: The patches of those overlays.
        is_fragment: Whether this is only a part of a resource, such as a patch.
        is_left_out: Whether the kustomization in the same directory omits the file, and no other
            kustomization lists it.
    """

    resource: ManifestResource
    changes: Sequence[ResourceChange] = ()
    overlays: frozenset[str] = field(default_factory=frozenset)
    is_fragment: bool = False
    is_left_out: bool = False
    patch_files: frozenset[str] = frozenset()

    def place(self, *path: str | int) -> FileSetting:
        """Return a setting as it is written, whether or not that is its final value."""
        resource = self.resource
        line = resource.line_of(*path)
        return FileSetting(MANIFEST, resource.file, line, path, resource.get(*path), not self.is_fragment)

    def at(self, *path: str | int) -> FileSetting:
        """Return a setting with its final value. Raises UnknownValueError if any part of the value is unknown."""
        setting = self._unchanged(path, with_content=True)
        if has_placeholder(setting.value):
            raise UnknownValueError(setting, VARIABLE)
        return setting

    def has(self, *path: str | int) -> bool:
        """Return whether a section exists, whatever is in it."""
        value = self.resource.get(*path)
        is_section = isinstance(value, dict | list)
        return bool(self._unchanged(path, with_content=False) if is_section else self.at(*path))

    def entries(self, *path: str | int) -> list[Path]:
        """Return the path of each item of a list."""
        items = self.resource.get(*path) if self.has(*path) else []
        if not isinstance(items, list):
            raise WrongTypeError(self.place(*path), "a list")
        return [(*path, index) for index in range(len(items))]

    def known_below(self, *path: str | int) -> Iterator[FileSetting]:
        """Yield the settings of a section that are explicitly set and whose final value is known."""
        section = self.resource.get(*path)
        if not isinstance(section, dict):
            return
        for key in section:
            try:
                yield self.at(*path, key)
            except UnknownValueError:
                continue

    def unknown_below(self, *path: str | int) -> Iterator[UnknownValueError]:
        """Yield an error for each setting in the section at ``path`` that has an unknown final value.

        This includes settings that are absent from the resource, but that a patch may add.
        """
        section = self.resource.get(*path)
        patched = [change.path for change in self.changes if change.path[: len(path)] == path]
        keys = [
            *(section if isinstance(section, dict) else ()),
            *(changed[len(path)] for changed in patched if changed != path),
        ]
        for key in dict.fromkeys(keys):
            try:
                self.at(*path, key)
            except UnknownValueError as unknown:
                yield unknown

    def integer(self, *path: str | int, default: int) -> int:
        """Return a number. Raises WrongTypeError."""
        setting = self.at(*path)
        if setting and (isinstance(setting.value, bool) or not isinstance(setting.value, int | float)):
            raise WrongTypeError(setting, "a number without quotes")
        return int(setting.value) if setting else default

    def switch(self, *path: str | int, default: bool) -> bool:
        """Return a boolean. Raises WrongTypeError."""
        setting = self.at(*path)
        if not setting:
            return default
        if not isinstance(setting.value, bool):
            raise WrongTypeError(setting, "true or false without quotes")
        return setting.value

    def size_bytes(self, *path: str | int) -> float | None:
        """Return a quantity such as ``10Gi``, or None if there is none."""
        if not (match := _QUANTITY.fullmatch(self.at(*path).text)):
            return None
        power = " KMGTP".index((match[2] or " ").upper())
        return float(match[1]) * float((1024 if match[3] else 1000) ** power)

    def _unchanged(self, path: Path, *, with_content: bool) -> FileSetting:
        setting = self.place(*path)
        for change in self.changes:
            if change.affects(path, with_content=with_content):
                raise UnknownValueError(setting, change.cause)
        if not setting:
            if self.is_fragment:
                raise UnknownValueError(setting, FRAGMENT)
            if any(_stands_for_section(self.resource.get(*path[:depth])) for depth in range(len(path))):
                raise UnknownValueError(setting, VARIABLE)
        return setting


def has_placeholder(value: Any) -> bool:
    """Return whether a value, or anything in it, is still to be filled in."""
    if isinstance(value, dict):
        is_format_field = len(value) == 1 and None in value.values()  # YAML reads {name} as a mapping
        return is_format_field or has_placeholder([*value, *value.values()])
    if isinstance(value, list):
        return any(map(has_placeholder, value))
    return isinstance(value, str) and bool(ANY_PLACEHOLDER.search(value) or _OTHER_PLACEHOLDER.search(value))


def _stands_for_section(value: Any) -> bool:
    if isinstance(value, dict):
        return any(key.startswith("$") for key in value)
    return isinstance(value, str) and has_placeholder(value)
