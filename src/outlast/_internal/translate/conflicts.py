"""Rejects an import if the user's files say too little about the cluster or contradict each other.

The errors name the command-line option that resolves the problem.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from outlast._internal.base.config.document import dotted
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Action, At, shown
from outlast._internal.deployment.formats.values import switch
from outlast._internal.translate.draft import DEFINITE, Draft, DraftNode
from outlast._internal.translate.evidence import Basis, Fact, location
from outlast._internal.translate.harmless import is_harmless_key

_DECISIVE: Final[tuple[Path, ...]] = (("sync",), ("sync_strict",), ("sync_standbys",), ("version",))


def check_understood(draft: Draft, files: Sequence[str]) -> None:
    """Raise ConfigError if the import learned nothing from the files, except perhaps the cluster's name."""
    settings = set(draft.settings) - {("name",)}
    has_read = any(item.basis is Basis.READ for items in draft.evidence.values() for item in items)
    _, named_at = draft.settings.get(("name",), (None, None))
    has_taken = any(note.action is Action.TAKEN and note.at != named_at for note in draft.notes)
    has_members = bool(draft.nodes or draft.services or draft.dcs)
    if not (has_members or settings or has_read or has_taken or draft.without_servers):
        if not draft.selected and draft.options.cluster is not None:
            raise At(f"--cluster {draft.options.cluster}", None, "").error(
                "the files do not describe a cluster with that name",
                hint="omit --cluster to see which clusters the files describe",
            )
        raise At(files[0], None, "").error(
            "the file contains no servers or settings that Outlast recognises",
            hint="if the file type was detected incorrectly, specify it with --format",
        )


def check_manager(draft: Draft) -> None:
    """Raise ConfigError if the files point to several cluster managers, or to one that Outlast cannot run.

    If the user has chosen a manager with ``--system``, there is no error, but there may be a warning.
    """
    chosen = draft.options.system
    for name, at in draft.unsupported.items():
        if chosen is None:
            raise at.error(
                f"this cluster is managed by {name}, which Outlast cannot run",
                hint="to test the same servers with another cluster manager, choose one with --system",
            )
        draft.warn(
            at,
            f"the lab runs {chosen} instead of {name}, so failover with {name} is not tested",
            replaces="failover",
        )
    needed = min(DEFINITE, max((strength for strength, _ in draft.claims.values()), default=0))
    rivals = {name: at for name, (strength, at) in draft.claims.items() if strength >= needed}
    if chosen is None and len(rivals) > 1:
        found = " and ".join(f"{name} ({location(at)})" for name, at in rivals.items())
        raise list(rivals.values())[-1].error(
            f"the files describe different cluster managers: {found}",
            hint=f"choose one with {' or '.join(f'--system {name}' for name in rivals)}",
        )
    for name, at in rivals.items():
        if chosen not in (None, name) and needed == DEFINITE:
            draft.warn(
                at,
                f"the files describe {name}, but the lab runs {chosen} because of --system",
                replaces="failover",
            )


def check_cluster(draft: Draft) -> None:
    """Raise ConfigError if the files describe two clusters, or not the one that ``--cluster`` names."""
    name, first = draft.settings.get(("name",), (None, None))
    if first is not None and ("name",) in draft.disputed:
        other, at = draft.disputed["name",]
        raise at.error(
            f"the files describe two clusters: {shown(name)} ({location(first)}) and {shown(other)}",
            hint="choose one with --cluster NAME; if they are one cluster, use --set name=NAME",
        )
    wanted = draft.options.cluster
    if wanted is not None and not draft.selected and name != wanted:
        raise At(f"--cluster {wanted}", None, "").error(
            "the files do not describe a cluster with that name",
            hint=f"use --cluster {shown(name)}"
            if name
            else "omit --cluster, because the files do not name a cluster",
        )


def check_settings(draft: Draft, timing: Collection[Path]) -> None:
    """Raise ConfigError if the user's files disagree on the synchronous mode, the version or the manager's timing.

    Only values of equal precedence count as a disagreement. A disagreement on any other key is a warning.
    """
    for path, (other, at) in draft.disputed.items():
        if path not in draft.settings or str(switch(other)) == str(switch(draft.settings[path][0])):
            continue
        value, first = draft.settings[path]
        key = dotted(path)
        text = f"{key} is {shown(other)} here, but {shown(value)} at {location(first)}"
        if path in _DECISIVE or path in timing:
            raise at.error(text, hint=f"choose with --set {key}={shown(value)} or --set {key}={shown(other)}")
        draft.warn(
            at,
            f"{text}; the lab uses {shown(value)} unless you --set {key}",
            about_sync="sync" in key,
            harmless=is_harmless_key(path),
        )


def check_nodes(draft: Draft) -> None:
    """Check the imported nodes against each file that lists several servers, such as a proxy's configuration.

    Warn if the file lists a server that no other file mentions, and also omits a node that other files mention. The
    two may be the same server. If there are several of each, and equally many, they are taken to be the same.
    """
    for file in sorted({file for node in draft.nodes for file in node.files}):
        listed = [node for node in draft.nodes if file in node.files and node.hosts]
        if len(listed) < 2:
            continue
        others = [node for node in draft.nodes if node.files and file not in node.files]
        for node in others:
            if not node.hosts and node.role is None:
                _drop_template(draft, node, file)
        only_listed = [node for node in listed if node.files == {file}]
        unmatched = ", ".join(node.name for node in only_listed)
        strangers = [node for node in others if node in draft.nodes]
        if unmatched and strangers and draft.options.nodes is None:
            names = ", ".join(node.name for node in strangers)
            if _are_counterparts(strangers, only_listed):
                for node in only_listed:
                    draft.nodes.remove(node)
                draft.assume(Fact.NODES, f"{file} lists the same servers under other names")
                draft.warn(
                    strangers[0].at,
                    f"cannot match {names} to {unmatched} of {file} by name or address, so the lab has only "
                    "the former; if they are different servers, set the node count with --nodes",
                )
                continue
            draft.assume(
                Fact.NODES, "servers with different names and addresses are treated as separate nodes"
            )
            draft.warn(
                strangers[0].at,
                f"cannot match {names} to {unmatched} of {file} by name or address, so each counts as a separate "
                "node; if some are the same server, set the node count with --nodes",
            )


def _are_counterparts(described: Collection[DraftNode], listed: Collection[DraftNode]) -> bool:
    """Return whether some nodes with files of their own are as many as the servers that are merely listed."""
    return (
        len(described) == len(listed) > 1
        and all(node.endpoint for node in described)
        and not any(node.endpoint or node.role for node in listed)
    )


def _drop_template(draft: Draft, node: DraftNode, file: str) -> None:
    """Remove a node that has no name or address, because its file is really a template that all nodes share."""
    draft.nodes.remove(node)
    draft.change(
        node.at, f"no node is specified, so these settings apply to the nodes in {file}", harmless=True
    )
    for other in draft.nodes:
        other.tags = {**node.tags, **other.tags}
