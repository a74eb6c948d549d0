"""Checks the settings of a cluster manager that weaken commits only later, so that no server shows them yet."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial
from typing import Final, cast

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
from outlast._internal.places.as_written.running.rebuilds import QueriesMonitor
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.checkers.availability.weakened_commits import commit_strength
from outlast._internal.results.history.features import REQUIRED_STANDBY, STATED_DURABILITY

_PATRONI_ADVICE: Final = (
    "Undo that edit. Patroni applies it at its next reload or restart, and a failure can then lose commits."
)
_FORMATION_ADVICE: Final = (
    "Set it back with pg_autoctl set formation number-sync-standbys. While it is 0, the primary commits alone as soon "
    "as its standbys are lost."
)
_FORMATIONS: Final = "SELECT formationid, number_sync_standbys FROM pgautofailover.formation"


async def manager_setting_trials(
    cluster: StackCluster, stack: Stack, absent: Collection[str]
) -> list[LoginTrial]:
    """Return the trials for a synchronous cluster. Raises ConfigError, HostError, psycopg.Error or OSError."""
    if cluster.spec.sync == "off":
        return []
    if cluster.facts["manager"] == "pg_auto_failover":
        return await _formation_trials(cluster, absent)
    return await _patroni_trials(cluster, stack, absent)


async def _formation_trials(cluster: StackCluster, absent: Collection[str]) -> list[LoginTrial]:
    monitor = cluster.facts["monitor"]
    if monitor["host"] in absent:
        return []
    required = dict(await cast(QueriesMonitor, cluster).query_monitor(_FORMATIONS))

    async def weakness() -> str:
        if required.get(monitor["formation"]):
            return ""
        return "number-sync-standbys is 0"

    return [
        LoginTrial(
            REQUIRED_STANDBY, monitor["host"], "the monitor", advice=_FORMATION_ADVICE, attempt=weakness
        )
    ]


async def _patroni_trials(cluster: StackCluster, stack: Stack, absent: Collection[str]) -> list[LoginTrial]:
    names = ["fsync", "synchronous_commit"]
    if cluster.facts["settings"].get("patroni.synchronous_mode") == "False":
        names.append(NAMES)
    trials = []
    for service in running(stack, "patroni"):
        node = service.host.name
        if node in absent:
            continue
        shell = await shell_of(cluster, service)
        if shell is None:
            continue
        parameters = patroni_config(service, shell).settings.below("postgresql.parameters")
        stated = {name: parameters[name].text for name in names if parameters[name]}
        attempt = partial(_unapplied_weakness, cluster, node, stated)
        trials.append(
            LoginTrial(
                STATED_DURABILITY, node, service.config_argument, advice=_PATRONI_ADVICE, attempt=attempt
            )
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
    weaker = []
    for name, value in stated.items():
        if _strength(name, value) < _strength(name, applied.get(name, "")):
            weaker.append(f"{name} = '{value}'")
    if not weaker:
        return ""
    return f"the next reload would set {' and '.join(weaker)}"


def _strength(name: str, value: str) -> int:
    if name == "fsync":
        return as_boolean(value) is not False
    if name == NAMES:
        return standby_names(value).count
    return commit_strength(value)
