"""Helpers shared by the importers for Bitnami's two PostgreSQL Helm charts."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.translate.conf_file import last_lines, read_conf
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.helm import CHART_DEFAULT
from outlast._internal.translate.kubernetes import environment, take_owner, take_tag, whole_number
from outlast._internal.translate.postgres import take_parameters
from outlast._internal.translate.postgresql_conf import take_server_lines
from outlast._internal.translate.synchronous import take_sync
from outlast._internal.translate.walk import Walk

_DECISIVE_VARIABLE: Final = re.compile(
    r"SYNCHRONOUS|EXTRA_FLAGS|FSYNC|^REPMGR_(FAILOVER|RECONNECT|NODE_PRIORITY)"
)


def stated(walk: Walk, *keys: str) -> tuple[str, ...]:
    """Return the path of the first key that has a value, or of the last key if none has.

    ``keys`` are alternative dotted names for the same setting.
    """
    paths = [tuple(key.split(".")) for key in keys]
    return next((path for path in paths if walk.get_unseen(*path) not in (None, "")), paths[-1])


def take_identity(
    walk: Walk, *, tag: tuple[str, ...], database: tuple[str, ...], user: tuple[str, ...]
) -> None:
    """Import the PostgreSQL version, the database name and its owner, given their key paths in the chart's values."""
    if text := walk.text(*tag):
        take_tag(walk.draft, walk.at(*tag), text)
    else:
        walk.draft.unknown(Fact.VERSION, "the PostgreSQL version depends on the chart version")
    if text := walk.text(*database):
        walk.draft.take(walk.at(*database), ("database",), text)
    if text := walk.text(*user):
        take_owner(walk.draft, walk.at(*user), text)


def take_replicas(walk: Walk, section: str, at: At, count: int, method: str = "", commit: str = "") -> None:
    """Import the synchronous replication settings.

    ``count``, ``method`` and ``commit`` are the chart's values. Environment variables in ``extraEnvVars`` under
    ``section`` override them.
    """
    for name, entry in environment(walk, section, "extraEnvVars").items():
        path = (*entry, "value")
        if name.endswith("_NUM_SYNCHRONOUS_REPLICAS") and (number := whole_number(walk, *path)) is not None:
            at, count = walk.at(*path), number
        elif name.endswith("_SYNCHRONOUS_REPLICAS_MODE") and walk.text(*path):
            method = walk.text(*path)
        elif name.endswith("_SYNCHRONOUS_COMMIT_MODE") and walk.text(*path):
            commit = walk.text(*path)
        elif _DECISIVE_VARIABLE.search(name):
            walk.draft.warn(walk.at(*entry), f"{shown(name)} is not applied in the lab")
    if method.upper() not in ("", "FIRST", "ANY"):
        raise at.error(f"the synchronous mode must be FIRST or ANY, got {shown(method)}")
    if count == 0:
        walk.draft.default(("sync",), "off", CHART_DEFAULT)
        if at.line is not None:
            walk.draft.read(Fact.SYNC, at)
        return
    take_sync(walk.draft, at, "quorum" if method.upper() == "ANY" else "strict", count=count, strict=True)
    if commit not in ("", "on"):
        take_parameters(walk.draft, {"synchronous_commit": commit}, lambda _: at)


def take_configuration(walk: Walk, *keys: str) -> None:
    """Import the postgresql.conf blocks under the dotted ``keys``, which are given in order of increasing precedence.

    Older charts have a mapping with camel-case names instead of a block of text.
    """
    sources = []
    for path in (tuple(key.split(".")) for key in keys):
        value, at = walk.get(*path), walk.at(*path)
        if isinstance(value, dict):
            names = {name: re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower() for name in value}
            for name, setting in value.items():
                skipped = (walk.at(*path, name).line or 1) - 1
                sources.append(Source(at.file, "\n" * skipped + f"{names[name]} = {setting}"))
        elif text := walk.text(*path):
            sources.append(Source(at.file, "\n" * (at.line or 0) + text))
    lines = (line for source in sources for line in read_conf(source, walk.draft).values())
    take_server_lines(walk.draft, last_lines(lines, walk.draft))


def warn_of_unseen(walk: Walk, *keys: str) -> None:
    """Warn about each of the dotted ``keys`` that is set. These keys refer to settings that the import cannot read."""
    for path in (key.split(".") for key in keys):
        if walk.get(*path):
            walk.draft.warn(
                walk.at(*path), "these settings were not read, and may change replication or failover"
            )
