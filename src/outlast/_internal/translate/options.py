"""Applies the command-line options of ``outlast import``, which override the values in the imported files."""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At
from outlast._internal.base.config.overrides import Override, parse_override
from outlast._internal.base.config.traits import traits_of
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.registry import Registry
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import ImportOptions, Precedence


def normalised(options: ImportOptions) -> ImportOptions:
    """Return the options with ``--set system=`` and ``--set nodes=`` converted to ``--system`` and ``--nodes``.

    Raises ConfigError for a conflicting or invalid value.
    """
    settings = []
    for override in map(parse_override, options.settings):
        if override.path == ("system",):
            _check_agrees(override, options.system)
            options = replace(options, system=str(override.value))
        elif override.path == ("nodes",):
            _check_agrees(override, options.nodes)
            if type(override.value) is not int or override.value < 1:
                raise ConfigError("the node count must be a positive integer", file=override.place.file)
            options = replace(options, nodes=override.value)
        else:
            settings.append(override.text)
    if options.system is not None and not traits_of(options.system).has_servers:
        managers = [name for name in Registry("systems") if traits_of(name).has_servers]
        raise ConfigError(
            "not a PostgreSQL cluster manager",
            file=f"--system {options.system}",
            hint=did_you_mean(options.system, managers),
        )
    return replace(options, settings=tuple(settings))


def check_settings_agree(options: ImportOptions) -> None:
    """Raise ConfigError if ``--set`` contradicts ``--system`` or ``--nodes``."""
    for override in map(parse_override, options.settings):
        if override.path == ("system",):
            _check_agrees(override, options.system)
        elif override.path == ("nodes",):
            _check_agrees(override, options.nodes)


def _check_agrees(override: Override, stated: str | int | None) -> None:
    if stated not in (None, override.value):
        raise ConfigError(f"conflicts with --{override.path[0]} {stated}", file=override.place.file)


def setting_option(draft: Draft, path: Path) -> At | None:
    """Return the location of the last ``--set`` option that affects the key ``path``, or None if there is none.

    An option affects the key if it sets the key itself, a mapping that contains it, or a key nested in it.
    """
    for override in map(parse_override, reversed(draft.options.settings)):
        shared = min(len(path), len(override.path))
        if override.path[:shared] == path[:shared]:
            return At(override.place.file, None, "")
    return None


def withdraw_overridden(draft: Draft) -> None:
    """Remove the imported value of each key that ``--set`` overrides, and any conflict between files about that key.

    The overrides themselves are applied later, to the finished cluster file. That way, an invalid override causes
    an error instead of being dropped.
    """
    for override in map(parse_override, draft.options.settings):
        at, paths = At(override.place.file, None, ""), list[Path]([override.path])
        if override.path == ("sync",) and override.value != "quorum":
            paths += [("sync_strict",), *([("sync_standbys",)] if override.value in (False, "off") else [])]
        if override.path == ("version",) and override.path in draft.disputed:
            paths.append(("production_version",))
        if (
            override.path == ("name",)
            and draft.settings.get(override.path, (None,))[0] == draft.options.cluster
        ):
            draft.selected = True
        for path in list(draft.settings):
            if any(path[: len(replaced)] == replaced for replaced in paths):
                draft.retract(path, f"overridden by {at.file}", harmless=True)
        # The version is needed early, to validate the parameters.
        if override.path == ("version",) and type(override.value) is int:
            draft.take(at, override.path, override.value, precedence=Precedence.OPTION)
