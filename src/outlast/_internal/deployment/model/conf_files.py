"""Reads a host's postgresql.conf, repmgr.conf or pgpool.conf, with the files that it includes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from outlast._internal.deployment.formats.conf import (
    INCLUDES,
    ConfLine,
    has_placeholder,
    lines_with_includes,
    pgpool_refuses,
)
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.hosts import StackHost


def read_settings(host: StackHost, kind: str, main: str, *later: str) -> FileSettings:
    """Return the effective settings, by name. Settings from files that the lab supplies are left out.

    PostgreSQL's names are converted to lower case. Names for repmgr and Pgpool-II keep their case, because those
    programs skip a name in the wrong case.

    If an ``include`` names a missing file, that file could set anything. All earlier settings and all absent settings
    are then marked as uncertain. If ``host`` has no name, it is not a real host and its other files are unknown. An
    unresolved ``include_if_exists`` or ``include_dir`` then has the same effect. So does an ``include_if_exists`` for
    repmgr, which does not start without the file.

    Args:
        kind: ``postgresql``, ``repmgr`` or ``pgpool``.
        main: The path of the file on the host.
        later: Files that the program reads afterwards.
    """
    settings = FileSettings(FileSetting(kind, host.origin_of(main), 1), host=host.name)
    settled: dict[str, FileSetting] = {}
    required = ("include", "include_if_exists") if kind == "repmgr" else ("include",)
    for origin, line in _lines(host, kind, main, *later):
        if line.name in required or (line.name in INCLUDES and not host.name):
            settings.root = replace(settings.root, is_certain=False)
            settings.entries |= {name: replace(at, is_certain=False) for name, at in settled.items()}
            settled = {}
        elif origin and line.value is not None and line.name not in INCLUDES:
            name = line.name if kind == "postgresql" else line.key
            settled[name] = FileSetting(kind, origin, line.number, (name,), line.value)
    settings.entries |= settled
    return settings


def assignments(host: StackHost, kind: str, main: str) -> list[FileSetting]:
    """Return the lines of the user's files that set a key, including those that a later line overrides."""
    return [
        FileSetting(kind, origin, line.number, (line.key,), line.value)
        for origin, line in _lines(host, kind, main)
        if origin and line.value is not None
    ]


def literal_assignments(host: StackHost, kind: str, main: str) -> list[FileSetting]:
    """Return the ``assignments`` that have neither a syntax error nor a placeholder."""
    unclear = {(at.file, at.line) for at, _ in syntax_errors(host, kind, main)}
    return [
        at
        for at in assignments(host, kind, main)
        if (at.file, at.line) not in unclear and not has_placeholder(at.text)
    ]


def unread_includes(host: StackHost, kind: str, main: str) -> list[str]:
    """Return the paths of the included files that are not read, because there are too many."""
    return [path for _, line in _lines(host, kind, main) for path in line.unread]


def missing_optional_includes(host: StackHost, kind: str, main: str) -> list[FileSetting]:
    """Return each ``include_if_exists`` whose file is not among the host's files."""
    return [at for at in assignments(host, kind, main) if at.key.lower() == "include_if_exists"]


def is_whole(host: StackHost, kind: str, main: str) -> bool:
    """Return whether all keys of the file are known: it has no unread include and no unparsed template line."""
    for _, line in _lines(host, kind, main):
        if line.name in INCLUDES or (line.value is None and has_placeholder(line.text)):
            return False
    return True


def pgpool_syntax_errors(host: StackHost, main: str) -> Iterator[tuple[FileSetting, str]]:
    """Yield the lines that Pgpool-II rejects, each with the reason. Lines with placeholders are skipped.

    A line that ends in a backslash is skipped together with the next line, because some releases may join
    them.
    """
    is_continued = False
    for origin, line in _lines(host, "pgpool", main):
        continues = line.text.rstrip().endswith("\\")
        is_literal = not (is_continued or continues or has_placeholder(line.text))
        if line.error and is_literal and pgpool_refuses(line.text):
            yield FileSetting("pgpool", origin, line.number, (line.key,)), line.error
        is_continued = continues


def settings_from(values: Mapping[str, str], kind: str, file: str, host: str = "") -> FileSettings:
    """Wrap plain values, such as the settings that a lab runs with, as ``FileSettings`` without line numbers."""
    entries = {name: FileSetting(kind, file, None, (name,), value) for name, value in values.items()}
    return FileSettings(FileSetting(kind, file), entries, host=host)


def syntax_errors(host: StackHost, kind: str, *paths: str) -> list[tuple[FileSetting, str]]:
    """Return the lines that PostgreSQL's scanner rejects, each with the reason. Lines with placeholders are skipped.

    The returned setting has the value "" if the line's value could still be parsed, as when it only lacks
    quotes. Otherwise its value is None.
    """
    return [
        (FileSetting(kind, origin, line.number, (line.key,), None if line.value is None else ""), line.error)
        for origin, line in _lines(host, kind, *paths)
        if line.error and not has_placeholder(line.text)
    ]


def _lines(host: StackHost, kind: str, *paths: str) -> Iterator[tuple[str, ConfLine]]:
    def read(path: str) -> str:
        return host.files[path].as_written.text

    for path in filter(host.files.__contains__, paths):
        for found, line in lines_with_includes(path, host.files, read, kind):
            yield host.origin_of(found), line
