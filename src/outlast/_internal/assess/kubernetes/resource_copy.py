"""An editable copy of one of the user's Kubernetes resources, which records how it differs from the original."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from typing import Any, Final

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.manifests import ManifestResource

_VARIABLE: Final = re.compile(r"\$\{[A-Za-z_]\w*(?:[:=-][^}]*)?\}|\{\{.*?\}\}")
"""Matches a placeholder that Flux, envsubst or a template engine should have replaced."""
_OPERATOR_VARIABLES: Final = {
    "pg_hba": re.compile(r"\$\{podselector:[^}]*\}"),
    "env": re.compile(r"\$\{image_root\}|\$\$\{[^}]*\}"),
}
"""The placeholders and escapes that CloudNativePG itself replaces, by the key below which they occur."""


class ResourceCopy:
    """An editable copy of a resource. The metadata in ``data`` keeps only the name, the labels and the annotations."""

    def __init__(self, original: ManifestResource) -> None:
        self.original = original
        self.data: dict[str, Any] = json.loads(json.dumps(original.data))
        self.data.pop("status", None)
        metadata = self.get("metadata") or {}
        self.data["metadata"] = {
            key: metadata[key] for key in ("name", "labels", "annotations") if key in metadata
        }
        self.differences: list[LabDifference] = []

    def get(self, *path: str | int) -> Any:
        """Return the value at a path, or None."""
        value: Any = self.data
        for key in path:
            is_index = isinstance(value, list) and isinstance(key, int) and key < len(value)
            if is_index:
                value = value[key]
            elif isinstance(value, dict):
                value = value.get(key)
            else:
                return None
        return value

    def set(self, path: Path, value: object) -> None:
        """Set a value without recording a difference. Its parent must exist."""
        self.get(*path[:-1])[path[-1]] = value

    def texts(self, *path: str | int) -> list[tuple[Path, str]]:
        """Return every string at or below a path, with its own path."""
        return list(_texts(self.get(*path), path))

    def entries(self, *path: str | int) -> list[Path]:
        """Return the paths of a list's items or a mapping's keys, last first.

        In this order, removing an item does not shift the indexes in the remaining paths.
        """
        value = self.get(*path)
        if not isinstance(value, list | dict):
            return []
        keys = range(len(value)) if isinstance(value, list) else value
        return [(*path, key) for key in reversed(keys)]

    def note(self, path: Path, instead: str, *, decisive: bool = False) -> None:
        """Record that the copy differs from the original at ``path``. ``instead`` describes what the copy does.

        The record never quotes the setting's value, because it may be a secret. ``decisive`` marks a difference
        that can change the result of a test, such as which node is promoted.
        """
        original = self.original
        setting = ".".join(key for key in path if isinstance(key, str))
        self.differences.append(
            LabDifference(
                file=original.file,
                line=original.line_of(*path),
                yours=f"{setting} of the {original.kind} {original.name}",
                lab=instead,
                decisive=decisive,
            )
        )

    def remove(self, path: Path, instead: str, *, decisive: bool = False) -> None:
        """Remove a setting if it exists, and record the difference unless the setting was empty or false."""
        if (value := self.get(*path)) is not None:
            del self.get(*path[:-1])[path[-1]]
            if value:
                self.note(path, instead, decisive=decisive)

    def remove_where(
        self, path: Path, is_unsafe: Callable[[Any], object], instead: str, *, decisive: bool = False
    ) -> None:
        """Remove each item of a list, or each key of a mapping, for which ``is_unsafe`` returns true."""
        for entry in self.entries(*path):
            if is_unsafe(entry[-1] if isinstance(entry[-1], str) else self.get(*entry)):
                self.remove(entry, instead, decisive=decisive)

    def refuse_variables(self) -> None:
        """Raise ConfigError if a value other than bootstrap SQL has a placeholder: ``${NAME}`` or ``{{ name }}``."""
        for path, text in self.texts():
            is_sql = any(str(key).startswith("postInit") for key in path)  # SQL arrays look like templates
            if not is_sql and (found := _VARIABLE.search(_without_operator_variables(path, text))):
                raise ConfigError(
                    f"{found[0][:40]} has not been substituted",
                    file=self.original.file,
                    line=self.original.line_of(*path),
                    hint="pass the manifest as it is applied, for example through flux build or envsubst",
                )


def _without_operator_variables(path: Path, text: str) -> str:
    for key, pattern in _OPERATOR_VARIABLES.items():
        if key in path:
            text = pattern.sub("", text)
    return text


def _texts(value: Any, path: Path) -> Iterator[tuple[Path, str]]:
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _texts(item, (*path, key))
