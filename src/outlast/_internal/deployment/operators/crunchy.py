"""Reads the manifests for Crunchy's operator and for Percona's operator, which is derived from Crunchy's.

The defaults come from internal/patroni/config.go and internal/controller/postgrescluster in both projects.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar, Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.deployment.formats.patroni import parse_bool, parse_int
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.operators.cluster import StatedNumber, WalArchive
from outlast._internal.deployment.operators.patroni import SYNCHRONOUS_KEYS, PatroniOperatedCluster
from outlast._internal.deployment.operators.placement import NODE_KEY, ZONE_KEY, PodSpread
from outlast._internal.deployment.operators.resource import ResourceValues

_PGBACKREST: Final = ("spec", "backups", "pgbackrest")
_BUCKETS: Final = {"s3": "bucket", "gcs": "bucket", "azure": "container"}


class CrunchyCluster(PatroniOperatedCluster):
    """A cluster defined by a ``PostgresCluster`` resource of Crunchy's operator."""

    OPERATOR = "Crunchy's operator"
    LIVE_RESOURCES = "postgresclusters"
    DYNAMIC = ("spec", "patroni", "dynamicConfiguration")
    PARAMETERS: ClassVar[Sequence[Path]] = (
        ("spec", "config", "parameters"),
        (*DYNAMIC, "postgresql", "parameters"),
    )
    TIMING: ClassVar[dict[str, Path]] = {
        "ttl": ("spec", "patroni", "leaderLeaseDurationSeconds"),
        "loop_wait": ("spec", "patroni", "syncPeriodSeconds"),
        "retry_timeout": (*DYNAMIC, "retry_timeout"),
    }
    KEY_SECTIONS: ClassVar[Mapping[str, Path]] = dict.fromkeys(SYNCHRONOUS_KEYS, DYNAMIC)
    ADVICE: ClassVar[Mapping[str, str]] = {
        "synchronous": "set spec.patroni.dynamicConfiguration.synchronous_mode to true",
        "insist": "set spec.patroni.dynamicConfiguration.synchronous_mode_strict to true",
        "spread": f"Give each set of instances a required podAntiAffinity for {NODE_KEY}",
        "budget": "Put several replicas in one set of instances, with minAvailable 1 or more",
        "drain": "Keep minAvailable below replicas",
        "backup": "Add a repository with schedules to spec.backups.pgbackrest",
        "schedule": "Give a repository schedules and a retention",
        "archive": "Give each cluster its own path in spec.backups.pgbackrest.global, such as repo1-path",
    }

    @staticmethod
    def is_complete(data: Mapping[str, JsonValue]) -> bool:
        """Return whether a spec has the fields that the CustomResourceDefinition requires."""
        return data.keys() >= {"instances", "postgresVersion"}

    @property
    def related(self) -> Sequence[ResourceValues]:
        """No related resources: the cluster's resource holds all settings."""
        return ()

    def _replicas(self) -> dict[Path, int]:
        """Return the number of servers in each set of instances."""
        sets = self.values.entries("spec", "instances")
        return {path: self.values.integer(*path, "replicas", default=1) for path in sets}

    @property
    def instances(self) -> StatedNumber:
        """The number of PostgreSQL servers, summed over all instance sets."""
        replicas = self._replicas()
        return StatedNumber(self.values.place("spec", "instances", 0, "replicas"), sum(replicas.values()))

    @property
    def is_replica(self) -> bool:
        """Whether ``spec.standby`` makes this a standby cluster. Its ``enabled`` field is true by default."""
        return self.values.has("spec", "standby") and self.values.switch(
            "spec", "standby", "enabled", default=True
        )

    @property
    def failsafe_mode(self) -> FileSetting:
        """Patroni's ``failsafe_mode`` setting, which is off by default."""
        return self.dynamic("failsafe_mode")

    @property
    def disabled_failover(self) -> FileSetting | None:
        """Patroni's ``pause`` setting if it is on.

        ``spec.paused`` does not count, because it stops only the operator.
        """
        pause = self.dynamic("pause")
        return pause if parse_bool(pause.value) else None

    @property
    def spread(self) -> PodSpread:
        """The rules that keep the pods apart, from the instance set with the weakest rules.

        By default, the operator prefers different nodes and zones.
        """
        values = self.values
        has_default = not values.switch("spec", "disableDefaultPodScheduling", default=False)
        replicas = self._replicas()
        spreads = []
        for path, count in replicas.items():
            spread = PodSpread(
                values.place(*path, "affinity"), preferred={NODE_KEY, ZONE_KEY} if has_default else set()
            )
            spread.add_anti_affinity(values, (*path, "affinity", "podAntiAffinity"))
            spread.add_constraints(values, (*path, "topologySpreadConstraints"))
            # A single-pod set with a node affinity is assumed to have a node and a zone to itself.
            if count == 1 and values.has(*path, "affinity", "nodeAffinity"):
                spread.required |= {NODE_KEY, ZONE_KEY}
            spreads.append(spread)
        return min(spreads, key=lambda spread: (len(spread.required), len(spread.preferred)))

    def _budgets(self) -> Iterator[tuple[FileSetting, int, int]]:
        """Yield a tuple for each instance set: its ``minAvailable``, how many pods must stay up, and its pod count."""
        for path, count in self._replicas().items():
            stated = self.values.at(*path, "minAvailable")
            if stated.text.endswith("%"):
                yield stated, math.ceil((parse_int(stated.text[:-1]) or 0) * count / 100), count
            else:
                yield stated, stated.number(int(count > 1)), count

    @property
    def missing_budget(self) -> FileSetting | None:
        """The first instance set's ``minAvailable`` setting if no set has a disruption budget, or else None.

        By default, a set with one replica has no budget.
        """
        budgets = list(self._budgets())
        return None if any(staying for _, staying, _ in budgets) else budgets[0][0]

    @property
    def blocking_budget(self) -> FileSetting | None:
        """The first ``minAvailable`` setting that allows no pod to be evicted, and so blocks a node drain, or None."""
        return next((at for at, staying, count in self._budgets() if staying >= count > 0), None)

    def poolers(self) -> Iterator[StatedNumber]:
        """Yield the number of PgBouncer pods, which is one by default."""
        path = ("spec", "proxy", "pgBouncer", "replicas")
        if self.values.has(*path[:-1]):
            yield StatedNumber(self.values.at(*path), self.values.integer(*path, default=1))

    @property
    def stalled_primary_wait(self) -> StatedNumber:
        """How long Patroni lets a crashed primary recover."""
        current = self.dynamic("primary_start_timeout")
        stated = current or self.dynamic("master_start_timeout") or current
        return StatedNumber(stated, stated.number(300))

    @property
    def uses_slots(self) -> bool:
        """Whether the standbys have replication slots. The operator turns slots off by default."""
        return bool(parse_bool(self.dynamic("postgresql", "use_slots").value))

    def wal_volumes(self) -> Iterator[StatedNumber]:
        """Yield the size in bytes of the volume that holds the WAL, for each entry of ``spec.instances``."""
        for path in self.values.entries("spec", "instances"):
            claim = (
                "walVolumeClaimSpec"
                if self.values.has(*path, "walVolumeClaimSpec")
                else "dataVolumeClaimSpec"
            )
            size = (*path, claim, "resources", "requests", "storage")
            if size_bytes := self.values.size_bytes(*size):
                yield StatedNumber(self.values.at(*size), size_bytes)

    def _repositories(self) -> list[Path]:
        # Only Percona's operator has spec.backups.enabled.
        is_enabled = self.values.switch("spec", "backups", "enabled", default=True)
        return self.values.entries(*_PGBACKREST, "repos") if is_enabled else []

    @property
    def missing_backup(self) -> FileSetting | None:
        """The setting to report if the cluster has no backup repository, or else None.

        That is Percona's ``spec.backups.enabled`` if it is false, or else ``spec.backups``.
        """
        if self._repositories():
            return None
        enabled = self.values.at("spec", "backups", "enabled")
        return enabled if enabled.value is False else self.values.place("spec", "backups")

    @property
    def unscheduled_archive(self) -> FileSetting | None:
        """The ``repos`` setting if there are backup repositories but none has a schedule, or else None.

        Without a schedule, the operator takes only the first backup.
        """
        repositories = self._repositories()
        if not repositories or any(self.values.has(*path, "schedules") for path in repositories):
            return None
        return self.values.place(*_PGBACKREST, "repos")

    def _archives(self) -> Iterator[WalArchive]:
        """Yield the archives in object storage.

        Every cluster uses the pgBackRest stanza ``db``, so only the path separates two clusters' archives in a
        bucket.
        """
        values = self.values
        if self.is_replica:  # A standby cluster reads the archive of the cluster that it follows.
            return
        for repository in self._repositories():
            for kind, key in _BUCKETS.items():
                if not values.has(*repository, kind):
                    continue
                name = values.at(*repository, "name").text
                path = values.place(*_PGBACKREST, "global", f"{name}-path")
                directory = path.text.strip("/") if path else f"pgbackrest/{name}"
                bucket, endpoint = (values.place(*repository, kind, field) for field in (key, "endpoint"))
                yield WalArchive(
                    path,
                    (f"{kind}://{bucket.text}/{directory}", endpoint.text),
                    [(values, part.path) for part in (path, bucket, endpoint)],
                    # The location is uncertain if it may depend on the files under "configuration", which the
                    # review does not read. They may set the path, and they hold the Azure account.
                    is_certain=(bool(path) and kind != "azure")
                    or not values.has(*_PGBACKREST, "configuration"),
                )


class PerconaCluster(CrunchyCluster):
    """A cluster defined by a ``PerconaPGCluster`` resource of Percona's operator, version 2 or later."""

    OPERATOR = "Percona's operator"
    LIVE_RESOURCES = "perconapgclusters"
    PARAMETERS = CrunchyCluster.PARAMETERS[1:]  # Percona's spec.config holds only files, and no parameters.
