"""Summarises an imported cluster: its manager, nodes, roles, synchronous mode, timeouts and version.

Each value comes with its evidence: where in the user's files it was read, or why it was assumed or is unknown.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.translate.draft import DEFINITE, Draft
from outlast._internal.translate.evidence import Basis, Fact, FactEvidence, ImportedFact, Precedence
from outlast._internal.translate.options import setting_option
from outlast._internal.translate.version import managers_major

SYNC_KEYS: Final[tuple[Path, ...]] = (("sync",), ("sync_strict",), ("sync_standbys",))
_NAMES_SHOWN: Final = 5
_IMPLIED: Final = 5
"""The lowest strength at which a file's evidence for a cluster manager is more than a guess. See ``Draft.claim``."""


def facts_of(
    draft: Draft, spec: ClusterSpec, timing: Mapping[tuple[str, ...], str]
) -> tuple[ImportedFact, ...]:
    """Return the manager, nodes, roles, synchronous mode, timing and version, each with its evidence.

    Args:
        timing: The manager's timing settings, with their values in the cluster.
    """
    has_manager_config = draft.claims.get(spec.system, (0,))[0] >= DEFINITE
    unseen = FactEvidence(Basis.UNKNOWN, reason="none of these files sets it")
    default = FactEvidence(Basis.ASSUMED, reason=f"{spec.traits.title or spec.system}'s default")
    unstated = default if has_manager_config else unseen
    newest = FactEvidence(Basis.UNKNOWN, reason="not specified in any file; use --set version=N")
    paces = ", ".join(f"{path[-1]} {value}" for path, value in timing.items())
    no_timing = FactEvidence(
        Basis.ASSUMED, reason="there is no cluster manager, so Outlast performs the failover"
    )
    return (
        ImportedFact(Fact.MANAGER, spec.system, _manager(draft)),
        ImportedFact(Fact.NODES, _nodes_text(spec), _nodes(draft)),
        ImportedFact(Fact.ROLES, _roles_text(spec), _roles(draft)),
        ImportedFact(Fact.SYNC, _sync_text(spec), _setting(draft, Fact.SYNC, SYNC_KEYS, unstated)),
        ImportedFact(
            Fact.TIMING,
            paces or f"profile {spec.profile}",
            _setting(draft, Fact.TIMING, [*timing, ("profile",)], unstated if timing else no_timing),
        ),
        ImportedFact(
            Fact.VERSION,
            _version_text(draft, spec),
            _setting(draft, Fact.VERSION, [("version",), ("production_version",)], newest),
        ),
    )


def _recorded(draft: Draft, fact: Fact, *bases: Basis) -> FactEvidence | None:
    """Return the evidence that an importer recorded for one property of the cluster, such as its version, or None.

    ``bases`` lists the acceptable kinds of evidence (read, assumed or unknown), the preferred kind first.
    """
    items = [item for item in draft.evidence.get(fact, []) if item.reason not in draft.supplied]
    return next((item for basis in bases for item in items if item.basis is basis), None)


def _option(text: str) -> FactEvidence:
    return FactEvidence(Basis.READ, At(text, None, ""))


def _setting(draft: Draft, fact: Fact, paths: Sequence[Path], otherwise: FactEvidence) -> FactEvidence:
    """Return where the value of ``fact`` came from, given that the settings at ``paths`` determine it.

    The result is ``otherwise`` if no option, file, importer or default accounts for the value.
    """
    if option := next(filter(None, (setting_option(draft, path) for path in paths)), None):
        return FactEvidence(Basis.READ, option)
    if path := next((path for path in paths if path in draft.settings), None):
        at = draft.settings[path][1]
        is_weak = draft.precedences.get(path, Precedence.FILE) < Precedence.FILE
        assumed = (item for item in draft.evidence.get(fact, []) if item.basis is Basis.ASSUMED)
        return next((item for item in assumed if is_weak or item.at == at), FactEvidence(Basis.READ, at))
    defaults = (
        FactEvidence(Basis.ASSUMED, reason=draft.defaults[path][1])
        for path in paths
        if path in draft.defaults
    )
    return _recorded(draft, fact, Basis.READ, Basis.UNKNOWN, Basis.ASSUMED) or next(defaults, otherwise)


def _manager(draft: Draft) -> FactEvidence:
    if draft.options.system is not None:
        return _option(f"--system {draft.options.system}")
    if recorded := _recorded(draft, Fact.MANAGER, Basis.READ):
        return recorded
    strength, at = draft.claims.get(draft.system, (0, None))
    if at is not None and at.line is None:  # the whole file is the evidence, so point to its first setting
        lines = [note.at for note in draft.notes if note.at.file == at.file and note.at.line]
        at = min(lines, key=lambda place: place.line or 0, default=at)
    assumed = _recorded(draft, Fact.MANAGER, Basis.ASSUMED)
    if strength >= DEFINITE:
        return assumed or FactEvidence(Basis.READ, at)
    unknown = _recorded(draft, Fact.MANAGER, Basis.UNKNOWN) if strength < _IMPLIED else None
    if recorded := assumed or unknown:
        return recorded
    if at is None:
        return FactEvidence(Basis.UNKNOWN, reason="not specified in any file")
    if any(kind == draft.system for kind, _ in draft.services.values()):
        # The files define a proxy service that is itself the cluster manager, such as Pgpool-II.
        return FactEvidence(Basis.READ, at)
    return FactEvidence(Basis.ASSUMED, at, "the closest match; use --system to choose another")


def _nodes(draft: Draft) -> FactEvidence:
    if draft.options.nodes is not None:
        return _option(f"--nodes {draft.options.nodes}")
    described = len(draft.nodes) - draft.added_nodes
    if not described:
        no_server = FactEvidence(
            Basis.UNKNOWN, reason="the files list no servers; use --nodes to set the node count"
        )
        return _recorded(draft, Fact.NODES, Basis.UNKNOWN) or no_server
    if draft.added_nodes:
        return FactEvidence(
            Basis.ASSUMED, draft.nodes[0].at, "the files describe one node; use --nodes to set the node count"
        )
    return _recorded(draft, Fact.NODES, Basis.READ, Basis.ASSUMED) or FactEvidence(
        Basis.READ, draft.nodes[0].at
    )


def _roles(draft: Draft) -> FactEvidence:
    if option := setting_option(draft, ("nodes",)):
        return FactEvidence(Basis.READ, option)
    if recorded := _recorded(draft, Fact.ROLES, Basis.READ, Basis.ASSUMED):
        return recorded
    if primary := next((node for node in draft.nodes if node.role == "primary"), None):
        return FactEvidence(Basis.READ, primary.at)
    first = FactEvidence(
        Basis.ASSUMED, reason="no file specifies the primary, so the first eligible node is used"
    )
    return _recorded(draft, Fact.ROLES, Basis.UNKNOWN) or first


def _listed(names: Sequence[str]) -> str:
    return ", ".join([*names[:_NAMES_SHOWN], *(["…"] if len(names) > _NAMES_SHOWN else [])])


def _nodes_text(spec: ClusterSpec) -> str:
    text = f"{len(spec.nodes)} ({_listed([node.name for node in spec.nodes])})"
    others = [f"{len(spec.dcs)} {spec.traits.dcs}"] if spec.dcs else []
    others += dict.fromkeys(service.kind for service in spec.services)
    return f"{text} with {', '.join(others)}" if others else text


def _roles_text(spec: ClusterSpec) -> str:
    parts = [f"primary {spec.primary().name}"]
    for role in ("standby", "read-only"):
        if names := [node.name for node in spec.nodes if node.role == role]:
            parts.append(f"{role} {_listed(names)}")
    if priorities := [f"{node.name} {node.priority}" for node in spec.nodes if node.priority is not None]:
        parts.append(f"priority {_listed(priorities)}")
    return "; ".join(parts)


def _sync_text(spec: ClusterSpec) -> str:
    if spec.sync == "off":
        return "off"
    parts: list[str] = [spec.sync]
    if spec.sync == "quorum" and spec.sync_strict:
        parts.append("strict")
    if spec.sync_standbys > 1:
        parts.append(f"{spec.sync_standbys} standbys")
    commit = shown(POSTGRESQL.of(spec).parameters.get("synchronous_commit", "on"))
    return ", ".join(parts if commit == "on" else [*parts, f"synchronous_commit {commit}"])


def _version_text(draft: Draft, spec: ClusterSpec) -> str:
    own = None if spec.version else managers_major(draft)
    runs = spec.version or own or draft.machine.major(None)
    stated = spec.production_version
    if own and stated is None:
        return f"the newest installed that has {spec.system} ({own})"
    if stated is None or stated.partition(".")[0] == str(spec.version):
        return str(stated or spec.version or f"the newest installed{f' ({runs})' if runs else ''}")
    return f"{runs or 'the newest installed'}, instead of {stated}"
