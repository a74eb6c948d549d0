"""Warns if the lab may have weaker synchronous replication than the user's cluster. Applies to all importers."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.importers.base import Action, At, Source, shown
from outlast._internal.base.wording import plural
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Basis, FactEvidence
from outlast._internal.translate.facts import SYNC_KEYS

_SYNC_KEY: Final = re.compile(
    r"synchronous[._]?(mode|standby_names|replicas)|(min|max)SyncReplicas|number.sync.standbys", re.IGNORECASE
)
_TURNED_ON: Final = re.compile(
    rf"({_SYNC_KEY.pattern})['\"]?\s*[=: ]\s*['\"]?(?!(off|false|no|null|0)\b)[\w*$]", re.IGNORECASE
)


def stated_sync(draft: Draft) -> dict[str, JsonValue]:
    """Return the synchronous settings that result from the files and their defaults, before ``--set`` is applied."""
    known = {**draft.defaults, **draft.settings}
    return {str(path[0]): known[path][0] for path in SYNC_KEYS if path in known}


def warn_if_weaker(draft: Draft, stated: Mapping[str, JsonValue], spec: ClusterSpec) -> None:
    """Warn if the lab's commits wait for fewer standbys than the user's files ask for, or if it drops strict mode."""
    mode, count = shown(stated.get("sync", "off")), stated.get("sync_standbys", 1)
    if mode != "off" and spec.sync == "off":
        draft.warn(
            None,
            f"the lab uses asynchronous replication, but the files imply sync: {mode}",
            harmless=draft.is_set("sync"),
            replaces="replication",
        )
    if spec.sync == "off":
        return
    is_strict = spec.sync == "strict" or (spec.sync == "quorum" and spec.sync_strict)
    if (mode == "strict" or stated.get("sync_strict") is True) and not is_strict:
        draft.warn(
            None,
            "the files specify strict synchronous mode, but the lab does not use it",
            harmless=draft.is_set("sync") or draft.is_set("sync_strict"),
            replaces="replication",
        )
    if isinstance(count, int) and spec.sync_standbys < count:
        draft.warn(
            None,
            f"the files specify {count} synchronous standbys, but the lab uses {spec.sync_standbys}",
            harmless=draft.is_set("sync_standbys"),
            replaces="replication",
        )
    standbys = sum(node.role == "standby" and not node.tags.get("nosync") for node in spec.nodes)
    if standbys < spec.sync_standbys:
        draft.warn(
            None,
            f"commits should wait for {plural(spec.sync_standbys, 'standby')}, but only {standbys} can be "
            "synchronous; use --nodes to add more",
            harmless=True,
        )


def warn_if_unseen(
    draft: Draft, spec: ClusterSpec, evidence: FactEvidence, sources: Sequence[Source]
) -> None:
    """Warn if the lab defaults to asynchronous replication although the user's cluster may be synchronous.

    That is the case if the mode is unknown, or if the import skipped a line that turns synchronous replication on.
    """
    if spec.sync != "off" or evidence.basis is Basis.READ:
        return
    advice = "the lab uses asynchronous replication; if your cluster is synchronous, add --set sync=on"
    warned = {warning.at for warning in draft.warnings}
    for note in draft.notes:
        if note.action is Action.LEFT_OUT and note.at not in warned and _turns_sync_on(note.at, sources):
            draft.warn(note.at, f"{note.at.key} was skipped, so {advice}", harmless=True)
            return
    if evidence.basis is Basis.UNKNOWN:
        draft.warn(None, f"the synchronous mode is unknown, so {advice}", harmless=True)


def _turns_sync_on(at: At, sources: Sequence[Source]) -> bool:
    lines = next((source.text.splitlines() for source in sources if source.file == at.file), [])
    if at.line is None or not 0 < at.line <= len(lines):
        return False
    return _TURNED_ON.search(lines[at.line - 1].partition("#")[0]) is not None
