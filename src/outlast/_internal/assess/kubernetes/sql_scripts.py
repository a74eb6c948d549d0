"""Chooses which of a Cluster's SQL a test copy runs, and copies the ConfigMaps that hold it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.assess.kubernetes.known_keys import MAY_REACH_OUT, SCRIPTS, SQL_NOT_RUN
from outlast._internal.assess.kubernetes.manifest import UserManifest
from outlast._internal.assess.kubernetes.other_hosts import connects, names_host
from outlast._internal.assess.kubernetes.resource_copy import ResourceCopy
from outlast._internal.base.config.formats.base import Path

INITDB: Final = ("spec", "bootstrap", "initdb")
_QUERIES: Final = ("spec", "monitoring", "customQueriesConfigMap")
_UNFENCED: Final = (
    "left out, because it names another host, and the copy's NetworkPolicy is not proved to hold"
)
_MAY_DEPEND: Final = "left out, because it may depend on earlier SQL that is left out"
_LOWERED_COMMIT: Final = re.compile(r"synchronous_commit\W+(to\W+)?(off|local|false|no|0)\b", re.IGNORECASE)


def isolate_sql(cluster: ResourceCopy, manifest: UserManifest, *, is_fenced: bool) -> list[ResourceCopy]:
    """Remove the SQL that the copy must not run, or cannot. Return the ConfigMaps with the keys that it still uses."""
    for path, reason in reversed(_omitted_scripts(cluster, manifest, is_fenced=is_fenced)):
        # This can change a verdict, because SQL can lower synchronous_commit for a role or a database.
        cluster.remove(path, reason, decisive=True)
    for path in cluster.entries(*_QUERIES):
        if reason := _reason_to_omit(_sql_at(path, cluster, manifest), is_fenced=is_fenced):
            cluster.remove(path, reason)
    config_maps = _config_maps(cluster, manifest)
    _note_untested_commits(cluster, config_maps)
    return config_maps


def _scripts(cluster: ResourceCopy) -> Iterator[Path]:
    """Yield the path of each bootstrap script, in the order in which the operator runs them."""
    for script in SCRIPTS:
        yield from reversed(cluster.entries(*INITDB, script))
        for source in ("secretRefs", "configMapRefs"):
            yield from reversed(cluster.entries(*INITDB, f"{script}Refs", source))


def _omitted_scripts(
    cluster: ResourceCopy, manifest: UserManifest, *, is_fenced: bool
) -> list[tuple[Path, str]]:
    """Return the scripts to leave out, with the reasons.

    One failed statement ends the bootstrap, so after the first omission only the clients' settings are kept.
    """
    omitted: list[tuple[Path, str]] = []
    for path in _scripts(cluster):
        if "secretRefs" in path:
            omitted.append((path, SQL_NOT_RUN))
            continue
        sql = _sql_at(path, cluster, manifest)
        if reason := _reason_to_omit(sql, is_fenced=is_fenced):
            omitted.append((path, reason))
        elif omitted and sql and not _has_only_client_settings(sql, cluster):
            omitted.append((path, _MAY_DEPEND))
    return omitted


def _sql_at(path: Path, cluster: ResourceCopy, manifest: UserManifest) -> str | None:
    """Return a statement or the content that a reference names. Return None if the files lack that content."""
    if path[-2] in SCRIPTS:
        return str(cluster.get(*path))
    available = {found.name: found for found in manifest.beside_cluster("ConfigMap")}
    name, key = (str(cluster.get(*path, field)) for field in ("name", "key"))
    content = available[name].get("data", key) if name in available else None
    return None if content is None else str(content)


def _reason_to_omit(sql: str | None, *, is_fenced: bool) -> str:
    if sql is None:
        return "left out, because the files lack that ConfigMap"
    if connects(sql):
        return MAY_REACH_OUT
    return _UNFENCED if names_host(sql) and not is_fenced else ""


def _config_maps(cluster: ResourceCopy, manifest: UserManifest) -> list[ResourceCopy]:
    copies: dict[str, ResourceCopy] = {}
    available = {found.name: found for found in manifest.beside_cluster("ConfigMap")}
    scripts = [path for path in _scripts(cluster) if "configMapRefs" in path]
    for reference in (*scripts, *cluster.entries(*_QUERIES)):
        name, key = (str(cluster.get(*reference, field)) for field in ("name", "key"))
        if name not in available:  # an entry that is null
            continue
        if name not in copies:
            copies[name] = ResourceCopy(available[name])
            copies[name].data = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
        copies[name].data.setdefault("data", {})[key] = available[name].get("data", key)
    return list(copies.values())


def _has_only_client_settings(sql: str, cluster: ResourceCopy) -> bool:
    statements = filter(str.strip, sql.replace('"', "").split(";"))
    return all(map(_client_setting(cluster).search, statements))


def _client_setting(cluster: ResourceCopy) -> re.Pattern[str]:
    """Return the pattern of a statement that changes a setting for Outlast's clients."""
    database = re.escape(str(cluster.get(*INITDB, "database") or "app"))
    owner = re.escape(str(cluster.get(*INITDB, "owner") or "")) or database
    role = rf"(ROLE|USER)\s+({owner}|ALL)(\s+IN\s+DATABASE\s+{database})?"
    return re.compile(rf"ALTER\s+({role}|DATABASE\s+{database}|SYSTEM)\s+SET\s", re.IGNORECASE)


def _note_untested_commits(cluster: ResourceCopy, config_maps: Sequence[ResourceCopy]) -> None:
    """Flag bootstrap SQL that lowers synchronous_commit but does not affect Outlast's clients.

    An example is SQL for a role, a database or a function that the clients do not use. The drills do not test the
    affected writes, so the SQL is recorded as a difference that can change a verdict.
    """
    for_clients = _client_setting(cluster)
    scripts: list[tuple[ResourceCopy, tuple[str, ...]]] = [(cluster, (*INITDB, name)) for name in SCRIPTS]
    scripts += [(config_map, ("data",)) for config_map in config_maps]
    for copy, section in scripts:
        sql = ";".join(str(copy.get(*path)) for path in copy.entries(*section)).replace('"', "")
        lowering = filter(_LOWERED_COMMIT.search, sql.split(";"))
        if not all(map(for_clients.search, lowering)):
            copy.note(
                section, "it lowers synchronous_commit for writes that the clients do not make", decisive=True
            )
