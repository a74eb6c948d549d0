"""Converts a manually set ``synchronous_standby_names`` into the synchronous settings of a cluster file.

Source: PostgreSQL manual, "Replication".
"""

from __future__ import annotations

from pydantic import JsonValue

from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.standby_names import VALID_NAMES, StandbyNames, standby_names
from outlast._internal.translate.draft import Draft


def parse_standby_names(text: str) -> StandbyNames | None:
    """Parse ``synchronous_standby_names``, or return None if it is empty. Raises ValueError if it is invalid."""
    text = text.strip()
    if not text:
        return None
    if not VALID_NAMES.fullmatch(text):
        raise ValueError("is not a valid list of standbys")
    if (parsed := standby_names(text)).count < 1:
        raise ValueError("must require at least one standby")
    return parsed


def take_sync(draft: Draft, at: At, mode: str, *, count: int = 1, strict: bool | None = None) -> None:
    """Record an imported synchronous replication mode in ``draft``, whichever cluster manager's file sets it.

    Args:
        draft: The cluster description that the import is building.
        at: The location of the setting in the user's file.
        mode: ``off``, ``on``, ``strict`` or ``quorum``.
        count: How many standbys confirm a commit.
        strict: Whether commits block when too few standbys are left. None if the file does not say.
    """
    mode = "strict" if mode == "on" and strict else mode
    draft.take(at, ("sync",), mode)
    if draft.settings["sync",][0] != mode or mode == "off":
        return
    if mode == "quorum" and strict:
        draft.take(at, ("sync_strict",), True)
    if count > 1:
        draft.take(at, ("sync_standbys",), count)


def take_standby_names(draft: Draft, at: At, value: JsonValue, commit: JsonValue = None) -> None:
    """Set the synchronous mode from ``synchronous_standby_names``. Raises ConfigError for a malformed value.

    PostgreSQL by itself never stops waiting for a missing standby, so the imported mode is strict: commits block
    when too few standbys are left. ``commit`` is the same server's ``synchronous_commit``. It is used here only for
    a warning, and the caller must import that setting itself.
    """
    try:
        wanted = parse_standby_names("" if value is None else str(value))
    except ValueError as error:
        raise at.error(
            f"{shown(value)} {error}",
            hint="use the form `NAME, ...`, `FIRST N (NAME, ...)` or `ANY N (NAME, ...)`",
        ) from error
    if wanted is None:
        draft.accept(at, "the value is empty, which is PostgreSQL's default")
        return
    take_sync(draft, at, "quorum" if wanted.quorum else "strict", count=wanted.count, strict=True)
    primaries = {node.name for node in draft.nodes if node.role == "primary"}
    omits_standby = len(set(wanted.names) - primaries) < len(draft.nodes) - 1
    if "*" not in wanted.names and omits_standby:
        draft.warn(
            at,
            "synchronous_standby_names lists only some standbys, but in the lab any standby can be synchronous",
            about_sync=True,
        )
    known = {host.lower() for node in draft.nodes for host in (node.name, *node.hosts)}
    if strangers := [name for name in wanted.names if known and name != "*" and name.lower() not in known]:
        yours = f"synchronous_standby_names lists {shown(', '.join(strangers))}, but no node has that name"
        draft.differ(at, yours, "the lab lists its own standbys")
    elif "*" not in wanted.names and len(set(wanted.names)) < len(draft.nodes) and not omits_standby:
        yours = "synchronous_standby_names does not list every node"
        draft.differ(at, yours, "in the lab, each new primary waits for any of the other nodes")
    if as_boolean(commit) is False or str(commit).lower() == "local":
        draft.warn(
            at,
            f"with synchronous_commit {shown(commit)}, commits do not wait for these standbys",
            about_sync=True,
            harmless=True,
        )
