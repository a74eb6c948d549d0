"""Several files made into one cluster, as this machine can run it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from outlast.config.cluster import ClusterSpec
from outlast.config.importers.base import Action, ImportNote, Source
from outlast.config.importers.registry import importer_of
from outlast.config.validate import validate
from outlast.errors import ConfigError
from outlast.plugins.postgres.importers.draft import Draft
from outlast.plugins.postgres.importers.machine import Machine

PRELOADS = ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries")


@dataclass(frozen=True, slots=True)
class Imported:
    """What files came to. notes: in the order of the files and their lines."""

    spec: ClusterSpec
    notes: tuple[ImportNote, ...]

    def of(self, action: Action) -> tuple[ImportNote, ...]:
        """Return the notes of what was taken, changed or left out."""
        return tuple(note for note in self.notes if note.action is action)


def import_files(
    files: Sequence[str], machine: Machine, *, format_: str | None = None, nodes: int | None = None
) -> Imported:
    """Return the cluster that files describe together. format_: what all of them are; guessed when None.

    nodes: how many there are to be; else as many as the files name. Raises ConfigError naming file, line and key.
    """
    sources = [Source.read(file) for file in dict.fromkeys(files)]
    draft = Draft(machine)
    read = [(importer_of(source, format_), source) for source in sources]
    for importer, source in sorted(read, key=lambda entry: entry[0].rank):
        importer.read(source, draft)
    _fit_postgresql(draft)
    _fit_programs(draft)
    document = draft.document([source.file for source in sources], nodes)
    if "name" not in document.data:
        document = document.with_value(("name",), "imported", document.place(()))
    try:
        spec = validate(ClusterSpec, document)
    except ConfigError as error:
        raise ConfigError(
            error.reason,
            file=error.file,
            key=error.key,
            line=error.line,
            hint=error.hint or "mend it in a copy of the file",
        ) from error
    rank = {source.file: place for place, source in enumerate(sources)}
    notes = sorted(
        dict.fromkeys(draft.notes), key=lambda entry: (rank.get(entry.at.file, len(rank)), entry.at.line or 0)
    )
    return Imported(spec, tuple(notes))


def _fit_postgresql(draft: Draft) -> None:
    """Choose a version that has the libraries, leave out those that none has, and what PostgreSQL refuses."""
    libraries: list[str] = []
    for setting in PRELOADS:
        value, _ = draft.settings.get(("postgresql", "parameters", setting), ("", None))
        libraries += [name.strip().strip("'\"") for name in str(value).split(",") if name.strip()]
    version = draft.settings.get(("version",))
    major = version[0] if version is not None else None
    assert major is None or isinstance(major, int)
    wanted = tuple(libraries)
    if major is None and (lacking := draft.machine.lacking(None, wanted)):
        better = draft.machine.with_libraries(wanted)
        if better is not None and len(draft.machine.lacking(better, wanted)) < len(lacking):
            major = better
            at = next(
                draft.settings["postgresql", "parameters", library][1]
                for library in PRELOADS
                if ("postgresql", "parameters", library) in draft.settings
            )
            draft.take(
                at, ("version",), major, why="the version on this machine that has the libraries to preload"
            )
    for setting in PRELOADS:
        _fit_preload(draft, setting, major)
    own = {
        path[2]: value
        for path, (value, _) in draft.settings.items()
        if path[:2] == ("postgresql", "parameters")
    }
    preloads = {
        str(name): "on" if value is True else "off" if value is False else str(value)
        for name, value in own.items()
    }
    for name, reason in draft.machine.refused(major, preloads).items():
        _drop(draft, ("postgresql", "parameters", name), reason)


def _fit_preload(draft: Draft, setting: str, major: int | None) -> None:
    path = ("postgresql", "parameters", setting)
    if path not in draft.settings:
        return
    value, at = draft.settings[path]
    names = [name.strip().strip("'\"") for name in str(value).split(",") if name.strip()]
    lacking = draft.machine.lacking(major, tuple(names))
    if not lacking:
        return
    kept = [name for name in names if name not in lacking]
    other = draft.machine.with_libraries(lacking)
    has = other is not None and not draft.machine.lacking(other, lacking)
    offer = f"version={other} has it" if has else "no PostgreSQL on this machine has it"
    why = f"{', '.join(lacking)} is not in the PostgreSQL that will run; {offer}"
    if kept:
        draft.settings[path] = (",".join(kept), at)
        draft.notes[:] = [note for note in draft.notes if not note.words.startswith(f"{'.'.join(path)}:")]
        draft.change(at, f"{setting}: {','.join(kept)}; {why}")
    else:
        _drop(draft, path, why)


def _fit_programs(draft: Draft) -> None:
    for kind, refused in (
        ("pgpool", draft.machine.refused_by_pgpool),
        ("pgbouncer", draft.machine.refused_by_pgbouncer),
    ):
        own = {str(path[1]): str(value) for path, (value, _) in draft.settings.items() if path[0] == kind}
        for name, reason in refused(own).items():
            _drop(draft, (kind, name), reason)


def _drop(draft: Draft, path: tuple[str, ...], why: str) -> None:
    """Leave out what a draft had taken, and say that instead."""
    del draft.settings[path]
    key = ".".join(path)
    draft.notes[:] = [
        replace(note, action=Action.LEFT_OUT, words=why)
        if note.words.startswith(f"{key}:") and note.action is not Action.LEFT_OUT
        else note
        for note in draft.notes
    ]
