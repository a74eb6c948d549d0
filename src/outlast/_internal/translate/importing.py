"""Imports the user's configuration files as one cluster spec, and reports what was inferred from them."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.document import dotted
from outlast._internal.base.config.formats.base import UnknownFormatError
from outlast._internal.base.config.importers.base import Action, At, ImportNote, Source
from outlast._internal.base.config.importers.importer import Importer, ReadsTogether
from outlast._internal.base.config.importers.registry import importer_of
from outlast._internal.base.config.overrides import apply_overrides
from outlast._internal.base.config.validate import validate
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.wording import joined
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.system import PostgresSystem
from outlast._internal.translate import conflicts, sync_guard
from outlast._internal.translate.differences import differences_of
from outlast._internal.translate.draft import Draft, cluster_name
from outlast._internal.translate.evidence import Basis, Caveat, Fact, ImportedFact, ImportOptions
from outlast._internal.translate.facts import facts_of
from outlast._internal.translate.fitting import fit_to_machine
from outlast._internal.translate.hba import compare_hba
from outlast._internal.translate.machine import Machine
from outlast._internal.translate.options import normalised, setting_option, withdraw_overridden
from outlast._internal.translate.other_files import find_files, note_unread
from outlast._internal.translate.placeholders import check_templates, naming_templates
from outlast._internal.translate.postgres import ONLY_PGPOOL, UNFILLED_VERSION
from outlast._internal.translate.topology import compare_topology

_CHECKSUMS_BY_DEFAULT = 18
"""The first PostgreSQL whose initdb turns data checksums on."""


@dataclass(frozen=True, slots=True)
class Imported:
    """The result of an import.

    Attributes:
        spec: The cluster.
        notes: How each line of the user's files was used, sorted by file and then by line.
        facts: The cluster's main properties (manager, nodes, roles, synchronous mode, timing and version), each
            with how it was determined.
        warnings: How the lab may behave differently from the user's cluster.
        formats: The formats of the files that were read.
        unreplicated: The warning that the files describe a single server, or servers that do not replicate. It is None
            if they describe a cluster, or if the user asked for one with ``--nodes``.
        start_error: The error in a file that keeps the user's cluster from starting, although the lab would start.
    """

    spec: ClusterSpec
    notes: tuple[ImportNote, ...]
    facts: tuple[ImportedFact, ...] = ()
    warnings: tuple[Caveat, ...] = ()
    formats: frozenset[str] = frozenset()
    unreplicated: Caveat | None = None
    start_error: ConfigError | None = None

    def of(self, action: Action) -> tuple[ImportNote, ...]:
        """Return the notes that have this ``action``."""
        return tuple(note for note in self.notes if note.action is action)

    def fact(self, name: Fact | str) -> ImportedFact:
        """Return the entry of ``facts`` for one property of the cluster, such as its manager or its version."""
        return {str(fact.name): fact for fact in self.facts}[name]


def import_files(
    files: Sequence[str],
    machine: Machine,
    *,
    format_: str | None = None,
    nodes: int | None = None,
    options: ImportOptions | None = None,
    more: Sequence[tuple[Importer, Source]] = (),
) -> Imported:
    """Read several configuration files, and return the one cluster that they describe together.

    Args:
        files: The paths of the files, or of directories that hold them.
        machine: Describes the programs on this machine, which the lab will run.
        format_: The kind of all the files. By default, each file's kind is detected.
        nodes: Short for ``options.nodes``.
        options: The command-line options, which override the files.
        more: Sources that are not files, each with its importer.

    Raises:
        ConfigError: A file is invalid, or the files lack required information or contradict each other.
    """
    options = options or ImportOptions()
    options = normalised(options if nodes is None else replace(options, nodes=nodes))
    found = find_files(files)
    sources = [Source.read(file) for file in dict.fromkeys(found.read)]
    with naming_templates(sources):
        others = _unrecognised(sources, format_, is_alone=not more)
        sources = [source for source in sources if source not in others]
        draft = _read_once(sources, machine, format_, options, more)
    files = [source.file for source in (*(source for _, source in more), *sources)]
    for file, reason in (found.unread | {source.file: "" for source in others}).items():
        if file not in files:
            note_unread(draft, file, reason)
    conflicts.check_manager(draft)
    conflicts.check_understood(draft, files)
    conflicts.check_nodes(draft)
    _add_program_defaults(draft)
    stated_sync = sync_guard.stated_sync(draft)
    withdraw_overridden(draft)
    check_templates(draft, sources)
    conflicts.check_cluster(draft)
    fit_to_machine(draft)
    spec = _spec(draft, files)
    manager = system(spec.system)
    timing = manager.timing_settings(spec) if isinstance(manager, PostgresSystem) else {}
    conflicts.check_settings(draft, timing)
    formats = frozenset(importer_of(source, format_).name for source in sources)
    notes, facts = _sorted_notes(draft, files), facts_of(draft, spec, timing)
    result = Imported(spec, notes, facts, formats=formats, start_error=draft.start_error)
    sync_guard.warn_if_weaker(draft, stated_sync, spec)
    sync_guard.warn_if_unseen(draft, spec, result.fact(Fact.SYNC).evidence, sources)
    _warn_of_substitutes(draft, result, timing)
    if unreplicated := _unreplicated(draft):
        draft.warnings.insert(0, unreplicated)
        result = replace(result, unreplicated=unreplicated)
    warnings: dict[str, Caveat] = {}
    for warning in draft.warnings:  # deduplicate, because the nodes' files often cause the same warning
        warnings.setdefault(warning.text, warning)
    return replace(result, spec=_with_differences(draft, result, files), warnings=tuple(warnings.values()))


def _unreplicated(draft: Draft) -> Caveat | None:
    """Return a warning if the files show that there is no standby to fail over to."""
    if draft.options.nodes is not None:
        return None
    if draft.unlinked and draft.options.system is None:
        text = f"no replication is configured for {joined(list(draft.unlinked))}"
        return Caveat(next(iter(draft.unlinked.values())), text, replaces="replication")
    if draft.is_single_server:
        return Caveat(draft.server_list, "your cluster has one server and cannot fail over", harmless=True)
    return None


def _unrecognised(sources: Sequence[Source], format_: str | None, *, is_alone: bool) -> list[Source]:
    """Return the files that no importer recognises. Raises ConfigError if nothing would be left to import."""
    errors = {}
    for source in sources:
        try:
            importer_of(source, format_)
        except UnknownFormatError as error:
            errors[source] = error
    if is_alone and sources and len(errors) == len(sources):
        raise errors[sources[0]]
    return list(errors)


def _read_once(
    sources: Sequence[Source],
    machine: Machine,
    format_: str | None,
    options: ImportOptions,
    more: Sequence[tuple[Importer, Source]],
) -> Draft:
    """Read the files, and return the settings and other information that they hold, collected in a ``Draft``.

    A file that another file includes is read only through that include.
    """
    draft = (
        _read(sources, machine, format_, options, more)
        if more
        else _read_cluster(sources, machine, format_, options)
    )
    own = [source for source in sources if os.path.realpath(source.file) not in draft.included]
    return _read_once(own, machine, format_, options, more) if 0 < len(own) < len(sources) else draft


def _with_differences(draft: Draft, result: Imported, files: Sequence[str]) -> ClusterSpec:
    """Return the spec, with a list of the ways in which the lab differs from the user's files.

    If the cluster has HAProxy, also set ``client_route``, unless ``--set`` does or the manager has its own routes.
    Clients then connect through PgBouncer if the cluster has one, or else through HAProxy.
    """
    spec = result.spec
    at = At(draft.claims[spec.system][1].file if spec.system in draft.claims else files[0], None, "")
    compare_topology(draft, spec, at)
    compare_hba(draft, at)
    kinds = {service.kind for service in spec.services}
    if "haproxy" in kinds and not spec.traits.routes and not draft.is_set("client_route"):
        spec = replace(spec, client_route="pgbouncer" if "pgbouncer" in kinds else "haproxy")
    for kind, where in draft.services.values() if spec.traits.routes and not spec.client_route else ():
        if kind in ("haproxy", "pgbouncer"):
            draft.differ(
                where,
                f"clients may connect through {kind}",
                f"the lab's clients use {spec.traits.routes[0]}",
                replaces="routing",
            )
    return replace(spec, differences=(*spec.differences, *differences_of(draft, result.facts, at)))


def _read(
    sources: Sequence[Source],
    machine: Machine,
    format_: str | None,
    options: ImportOptions,
    more: Sequence[tuple[Importer, Source]] = (),
) -> Draft:
    draft = Draft(machine, options=options)
    if options.is_whole_cluster:
        draft.supply(ONLY_PGPOOL)
    readers = [*more, *((importer_of(source, format_), source) for source in sources)]
    for importer, source in sorted(readers, key=lambda entry: entry[0].rank):
        own = [other for reader, other in readers if reader is importer]
        if not isinstance(importer, ReadsTogether):
            importer.read(source, draft)
        elif source is own[0]:
            importer.read_together(own, draft)
    if options.is_whole_cluster and draft.system == "pgpool" and draft.has_node_manager:
        # A file hints at a manager whose own files are missing.
        return _read(sources, machine, format_, replace(options, is_whole_cluster=False), more)
    return draft


def _read_cluster(
    sources: Sequence[Source], machine: Machine, format_: str | None, options: ImportOptions
) -> Draft:
    """Read the files. If they name several clusters, read only those that fit ``--cluster``."""
    draft = _read(sources, machine, format_, options)
    if options.cluster is None or ("name",) not in draft.disputed:
        return draft
    wanted = cluster_name(options.cluster)
    alone = {source: _read([source], machine, format_, options).settings.get(("name",)) for source in sources}
    others = {source: name for source, name in alone.items() if name is not None and name[0] != wanted}
    if all(source in others for source, name in alone.items() if name is not None):
        return draft
    draft = _read([source for source in sources if source not in others], machine, format_, options)
    draft.selected = True
    for name, at in others.values():
        draft.leave_out(
            At(at.file, at.line, ""),
            f"the entire file is skipped, because it describes the cluster {name}",
            harmless=True,
        )
    return draft


def _add_program_defaults(draft: Draft) -> None:
    """Give unset settings the defaults of the user's programs, such as Patroni, instead of Outlast's defaults.

    If ``--system`` replaces the user's cluster manager with another, the defaults of the user's manager still
    apply, so that a synchronous cluster stays synchronous.
    """
    for name in (draft.replaced_system, draft.system):
        if name is not None and isinstance(manager := system(name), PostgresSystem):
            for path, (value, reason) in manager.program_defaults().items():
                draft.default(path, value, reason)
    version, _ = draft.settings.get(("production_version",), ("", None))
    major = str(version).partition(".")[0]
    if major.isdecimal() and int(major) < _CHECKSUMS_BY_DEFAULT:
        draft.default(("checksums",), value=False, reason="initdb's default")


def _spec(draft: Draft, files: Sequence[str]) -> ClusterSpec:
    document = draft.document(files, draft.options.nodes)
    document = apply_overrides(
        document, draft.options.settings, has_setting=ClusterSpec.has_setting, what="cluster"
    )
    try:
        return validate(ClusterSpec, document)
    except ConfigError as error:
        override = f"--set {error.key or 'KEY'}=VALUE"
        hint = f"correct it in a copy of the file, or override it with {override}" if error.line else None
        raise ConfigError(
            error.reason, file=error.file, key=error.key, line=error.line, hint=error.hint or hint
        ) from error


def _sorted_notes(draft: Draft, files: Sequence[str]) -> tuple[ImportNote, ...]:
    rank = {file: place for place, file in enumerate(dict.fromkeys(files))}
    return tuple(
        sorted(
            dict.fromkeys(draft.notes),
            key=lambda note: (rank.get(note.at.file, len(rank)), note.at.line or 0),
        )
    )


def _warn_of_substitutes(draft: Draft, result: Imported, timing: Mapping[tuple[str, ...], str]) -> None:
    """Warn if the lab's cluster manager, PostgreSQL version or timeouts may not be those that the user expects."""
    spec = result.spec
    if result.fact(Fact.MANAGER).evidence.basis is Basis.UNKNOWN:
        draft.warn(
            None,
            f"the cluster manager is unknown, so the lab runs {spec.system}; use --system to choose another",
            harmless=True,
        )
    stated, at = draft.settings.get(("production_version",), (None, None))
    if stated is not None and str(stated).partition(".")[0] != str(spec.version):
        draft.warn(
            at, f"the lab does not run your PostgreSQL version ({stated})", harmless=draft.is_set("version")
        )
    unfilled = [item.at for item in draft.evidence.get(Fact.VERSION, []) if item.reason == UNFILLED_VERSION]
    if unfilled and (version := result.fact(Fact.VERSION)).evidence.basis is Basis.UNKNOWN:
        text = f"the version is an unrendered template, so the lab runs {version.value}; add --set version=N"
        draft.warn(unfilled[0], text)
    pinned = [dotted(path) for path in timing if path in draft.settings or path in draft.defaults]
    if pinned and (option := setting_option(draft, ("profile",))):
        draft.warn(
            option,
            f"this option does not change {', '.join(pinned)}; override those keys with --set too",
            harmless=True,
        )
