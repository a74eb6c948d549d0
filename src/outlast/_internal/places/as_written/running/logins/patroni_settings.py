"""Finds weaker commits that wait in a node's patroni.yml. PostgreSQL sees them only once Patroni is reloaded."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial
from typing import Final

import psycopg

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.services import running
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.commit_watch import IN_FILES, NAMES
from outlast._internal.places.as_written.running.logins.live_files import patroni_config, shell_of
from outlast._internal.places.as_written.running.logins.login import TIMEOUT_S, LoginTrial
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.checkers.availability.weakened_commits import commit_strength
from outlast._internal.results.history.features import STATED_DURABILITY

_ADVICE: Final = (
    "Undo that edit. Patroni applies it at its next reload or restart, and a failure can then lose commits."
)


async def patroni_setting_trials(
    cluster: StackCluster, stack: Stack, absent: Collection[str]
) -> list[LoginTrial]:
    """Return a trial for each Patroni of a synchronous cluster. Raises ConfigError or HostError."""
    if cluster.spec.sync == "off":
        return []
    names = ["fsync", "synchronous_commit"]
    if cluster.facts["settings"].get("patroni.synchronous_mode") == "False":
        names.append(NAMES)
    trials = []
    for service in running(stack, "patroni"):
        node = service.host.name
        if node not in absent and (shell := await shell_of(cluster, service)):
            parameters = patroni_config(service, shell).settings.below("postgresql.parameters")
            stated = {name: parameters[name].text for name in names if parameters[name]}
            attempt = partial(_unapplied_weakness, cluster, node, stated)
            trials.append(
                LoginTrial(STATED_DURABILITY, node, service.config_argument, advice=_ADVICE, attempt=attempt)
            )
    return trials


async def _unapplied_weakness(cluster: StackCluster, node: str, stated: dict[str, str]) -> str:
    """Return the stated settings that are weaker than those in the server's own files, or ""."""
    if not stated:
        return ""
    try:
        rows = await cluster.query_node(node, IN_FILES, scaled(TIMEOUT_S))
    except (psycopg.Error, OSError) as error:
        raise ClusterError(f"cannot read the server's settings: {one_line(error)}") from error
    applied = {name: value for name, value, _file in rows}
    weaker = [
        f"{name} = '{value}'"
        for name, value in stated.items()
        if _strength(name, value) < _strength(name, applied.get(name, ""))
    ]
    return f"the next reload would set {' and '.join(weaker)}" if weaker else ""


def _strength(name: str, value: str) -> int:
    if name == "fsync":
        return as_boolean(value) is not False
    return standby_names(value).count if name == NAMES else commit_strength(value)
