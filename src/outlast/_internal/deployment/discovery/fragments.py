"""Finds the directories whose files together configure one Patroni.

Given a directory, Patroni merges its ``*.yml`` and ``*.yaml`` files in the order of their names (config.py,
_load_config_path). In doubtful cases, the files are kept separate, because most directories have one file for
each node.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import PurePath
from typing import Final

from outlast._internal.deployment.discovery.files import FoundFile, read_whole
from outlast._internal.deployment.discovery.kinds import PATRONI_FRAGMENT, kind_of, top_keys
from outlast._internal.deployment.discovery.walk import ListedFile
from outlast._internal.deployment.formats.patroni import DCS_SECTIONS

_NUMBERED: Final = re.compile(r"\d+[-_]")
_IDENTITY_KEYS: Final = ("scope", "name")
_PATRONI_KEYS: Final = frozenset(
    (
        *_IDENTITY_KEYS,
        *DCS_SECTIONS,
        *("namespace", "log", "restapi", "ctl", "citus", "bootstrap", "postgresql", "watchdog", "tags"),
    )
)


def find_fragmented(listed: Sequence[ListedFile], found: Mapping[str, FoundFile]) -> list[FoundFile]:
    """Return one entry for each directory whose YAML files Patroni merges into one node's configuration.

    The entry is the directory's first file by name. Its ``fragments`` attribute holds the other files.

    Args:
        found: The recognised files, by path.
    """
    by_directory: dict[tuple[str, ...], list[ListedFile]] = defaultdict(list)
    for file in listed:
        if file.name.endswith((".yml", ".yaml")):
            by_directory[file.root, *file.parts[:-1]].append(file)
    merged = []
    for beside in by_directory.values():
        if not _may_be_fragments(beside, found):
            continue
        in_order = sorted(beside, key=lambda file: file.name)
        files = [found.get(file.path) or read_whole(file) for file in in_order]
        if _are_fragments(files):
            fragments = tuple(replace(file, kind=PATRONI_FRAGMENT) for file in files[1:])
            merged.append(replace(files[0], kind="patroni", fragments=fragments))
    return merged


def _may_be_fragments(files: Sequence[ListedFile], found: Mapping[str, FoundFile]) -> bool:
    """Return whether a directory's files may be parts of one Patroni configuration, without reading more files."""
    if len(files) < 2:
        return False
    kinds = {found[file.path].kind for file in files if file.path in found}
    if not kinds <= {"patroni", "patronictl", ""}:
        return False
    return "patroni" in kinds or ("patroni" in "/".join(files[0].parts[:-1]) and _are_named_as_parts(files))


def _are_named_as_parts(files: Sequence[ListedFile]) -> bool:
    """Return whether files are in a directory such as ``patroni.d``, or all have names such as ``10-base.yml``."""
    is_in_drop_in = PurePath(files[0].absolute_path).parent.suffix == ".d"
    return is_in_drop_in or all(_NUMBERED.match(file.name) for file in files)


def _are_fragments(files: Sequence[FoundFile]) -> bool:
    """Return whether some files together describe one node.

    File names such as ``10-base.yml``, or a directory such as ``patroni.d``, suggest that they do. Without such
    names, ``scope`` and ``name`` must be set in different files.
    """
    if any(file.is_template for file in files):
        return False
    keys = [top_keys(file.code) for file in files]
    scoped, named = ([own for own in keys if key in own] for key in _IDENTITY_KEYS)
    if len(scoped) > 1 or len(named) > 1:
        return False
    if not _are_named_as_parts([file.listed for file in files]):
        is_divided = bool(scoped and named) and "name" not in scoped[0]
        return is_divided and all(own and own <= _PATRONI_KEYS for own in keys)
    if any(own and not own & _PATRONI_KEYS for own in keys if len(own) > 1):
        return False
    return any(file.kind == "patroni" for file in files) or (
        kind_of("patroni.yml", "\n".join(file.code for file in files)) == "patroni"
    )
