"""``ConfigEditor``: edits one kind of configuration file, and lists the manual steps for a running cluster."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.config.snapshot import FileSnapshot
from outlast._internal.base.registry import Registry

PARAMETERS: Final[Path] = ("postgresql", "parameters")
SYNC_PATHS: Final[tuple[Path, ...]] = (("sync",), ("sync_strict",), ("sync_standbys",))

Texts = Mapping[str, str]
"""The text of each file after an edit, by the file's name."""
UNTESTED: Final = "(untested)"
FIRST: Final = "(first)"
"""The label of a step that must be done before the files are edited. Reports print it above the patch."""


@dataclass(frozen=True, slots=True)
class SettingsChange:
    """A change to some of a cluster's settings.

    Attributes:
        before: The user's cluster.
        after: The cluster with all the new settings, including any that ``only`` has removed from ``settings``.
        settings: The new values, by their keys in the cluster file.
        origins: The lines of the user's files that state each key's present value.
        snapshot: The user's files as they were read.
    """

    before: ClusterSpec
    after: ClusterSpec
    settings: Mapping[Path, JsonValue]
    origins: Mapping[Path, Sequence[At]]
    snapshot: FileSnapshot = field(default_factory=FileSnapshot, repr=False)

    def only(self, paths: Iterable[Path]) -> SettingsChange:
        """Return this change restricted to the keys in ``paths``."""
        return replace(self, settings={path: self.settings[path] for path in paths})

    def below(self, *section: str | int) -> dict[Path, JsonValue]:
        """Return the settings in a section, by their keys within it."""
        depth = len(section)
        return {path[depth:]: value for path, value in self.settings.items() if path[:depth] == section}

    def named(self, *section: str | int) -> dict[str, JsonValue]:
        """Return the settings directly in a section, by name."""
        return {str(path[0]): value for path, value in self.below(*section).items() if len(path) == 1}

    @property
    def parameters(self) -> dict[str, JsonValue]:
        """The changed PostgreSQL parameters, by name."""
        fsync = {"fsync": self.settings["fsync",]} if ("fsync",) in self.settings else {}
        return self.named(*PARAMETERS) | fsync

    @property
    def changes_sync(self) -> bool:
        """Whether the synchronous mode or the number of synchronous standbys changes."""
        return any(path in self.settings for path in SYNC_PATHS)

    @property
    def is_strict(self) -> bool:
        """Whether the new settings explicitly block commits when too few standbys are left."""
        return self.after.sync == "strict" or bool(self.after.sync_strict)


class ConfigEditor:
    """Changes settings in one kind of file. A subclass overrides the methods that apply to it.

    An editor may propose an edit that turns out to be wrong. Outlast imports the edited files again, and keeps the
    edit only if they describe the wanted cluster. An editor that is registered under the name of a system, such as
    ``patroni``, also gives the manual steps for changing a running cluster of that system.

    Attributes:
        formats: The names of the importers whose files this editor changes.
        is_always_strict: Whether this editor's system treats ``sync=on`` like ``sync=strict``, and blocks commits
            when no standby is left.
    """

    formats: tuple[str, ...] = ()
    is_always_strict = False

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield ways to make a change in these files, the best first. May raise NotEditableError or ConfigError."""
        return iter(())

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the manual steps that make the edited files take effect."""
        return ()

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return the manual steps that make a change without a diff, or nothing if this editor handles none of it."""
        return ()


EDITORS: Final = Registry[ConfigEditor]("editors", ConfigEditor)


def falls_back(spec: ClusterSpec) -> bool:
    """Return whether commits are meant to become asynchronous when no standby is left.

    That needs a cluster manager, because PostgreSQL alone keeps waiting for a standby.
    """
    manager = EDITORS.get(spec.system)
    return spec.sync == "on" and not (manager and manager.is_always_strict)


def conf_value(value: JsonValue) -> str:
    """Return a value in the syntax of postgresql.conf, which SQL also takes."""
    if isinstance(value, bool):
        return "on" if value else "off"
    return str(value) if isinstance(value, int | float) else "'" + str(value).replace("'", "''") + "'"


def plain_value(value: JsonValue) -> str:
    """Return a value as text without quotes, with ``on`` and ``off`` for a boolean."""
    return value if isinstance(value, str) else conf_value(value)


def option_value(value: JsonValue) -> str:
    """Return a value for an option that reads it as YAML 1.2, such as ``--set``."""
    is_word = isinstance(value, str) and re.fullmatch(r"[A-Za-z][\w-]*|\d+[A-Za-z]+", value)
    return (
        str(value) if is_word and str(value).lower() not in ("true", "false", "null") else json.dumps(value)
    )


def untested(step: str) -> str:
    """Prefix a manual step with "(untested)". Use it for steps that no test runs on a real cluster."""
    return step if step.startswith(UNTESTED) else f"{UNTESTED} {step}"
