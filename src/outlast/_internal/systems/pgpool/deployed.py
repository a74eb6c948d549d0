"""Translates a deployed Pgpool-II cluster into cluster file keys, and edits the deployment's files."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Any, Final

from outlast._internal.deployment.formats.settings import Edit
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.postgres.deployed.cluster import DeployedCluster
from outlast._internal.postgres.deployed.editor import DeployedEditor
from outlast._internal.postgres.editing.editor import SettingsChange
from outlast._internal.systems.pgpool.editing import PgpoolEditor
from outlast._internal.systems.pgpool.settings import LEASE, SERVICE

_PERIOD: Final = "health_check_period"
_HEALTH_CHECK: Final = (
    _PERIOD,
    "health_check_timeout",
    "health_check_max_retries",
    "health_check_retry_delay",
)
_HEARTBEAT: Final = ("wd_heartbeat_keepalive", "wd_heartbeat_deadtime")


class DeployedPgpool(DeployedCluster):
    """A user's deployed Pgpool-II cluster, described with the keys of a cluster file.

    Where instances or backends differ, the value that delays a failover the most is used.
    """

    @cached_property
    def _instances(self) -> list[PgpoolInstance]:
        return [PgpoolInstance.of(service) for service in self.deployment.running(SERVICE)]

    def manager_services(self) -> list[str]:
        """Return one ``SERVICE`` entry for each Pgpool-II instance that uses the watchdog, or one if none does."""
        members = sum(instance.is_on("use_watchdog") for instance in self._instances)
        return [SERVICE] * max(members, 1)

    def manager_keys(self, host: str) -> dict[str, Any]:
        """Return the ``pgpool`` section, with the timing of the health checks and the watchdog."""
        instances = self._instances
        checks = {
            key: [value for pool in instances for value in _health_values(pool, key)] for key in _HEALTH_CHECK
        }
        section: dict[str, int | bool] = {key: max(0, *values) for key, values in checks.items()}
        if 0 in checks[_PERIOD]:  # a server that is not checked is never replaced
            section[_PERIOD] = 0
        # Use the shortest period, which is the worst case here: the more often the replication check runs, the more
        # likely it is to hang during a failover.
        periods = (instance.number("sr_check_period") for instance in instances)
        section["sr_check_period"] = min((period for period in periods if period > 0), default=0)
        section["auto_failback"] = all(instance.is_on("auto_failback") for instance in instances)
        section |= {key: max(instance.number(key) for instance in instances) for key in _HEARTBEAT}
        return {"pgpool": section}

    def database_editors(self) -> list[DeployedEditor]:
        """Return the editor of pgpool.conf, followed by the editors of PostgreSQL's files."""
        return [_PgpoolConfEditor(self.deployment.pgpools), *super().database_editors()]


def _health_values(instance: PgpoolInstance, key: str) -> list[int]:
    return [backend.health_value(key) for backend in instance.backends] or [instance.number(key)]


class _PgpoolConfEditor(DeployedEditor, PgpoolEditor):
    """Changes pgpool.conf, or a file that it includes."""

    def __init__(self, instances: Sequence[PgpoolInstance]) -> None:
        self._instances = instances
        self.files = [instance.settings.root.file for instance in instances]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        """Yield edits that set each key on every instance, including its per-backend overrides."""
        # primary_lease is a setting of Outlast, not of Pgpool-II. A change that includes it cannot be made in
        # pgpool.conf.
        if LEASE in change.named("pgpool"):
            return
        for instance in self._instances:
            for name, value in change.named("pgpool").items():
                for setting in (instance[name], *instance.numbered(name).values()):
                    yield setting.file, setting.set_to(value)
