"""Reads the manifests of a cluster that Zalando's Postgres operator runs.

The defaults come from the operator's pkg/util/config/config.go, and from Spilo, its PostgreSQL image.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import ClassVar, Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import UnknownCause, UnknownValueError
from outlast._internal.deployment.operators.cluster import StatedNumber, WalArchive
from outlast._internal.deployment.operators.patroni import SYNCHRONOUS_KEYS, PatroniOperatedCluster
from outlast._internal.deployment.operators.placement import NODE_KEY, PodSpread
from outlast._internal.deployment.operators.resource import ResourceValues

_NO_CONFIGURATION: Final = UnknownCause("the files do not have exactly one configuration of the operator")
_BUCKET_OPTIONS: Final = ("wal_s3_bucket", "wal_gs_bucket", "wal_az_storage_account")
_BACKUP_OPTIONS: Final = (
    *(("aws_or_gcp", key) for key in _BUCKET_OPTIONS),
    *(("kubernetes", key) for key in ("pod_environment_configmap", "pod_environment_secret")),
)
_BACKUP_VARIABLE: Final = re.compile(r"WAL[EG]?_|USE_WAL|BACKUP_")
_BUCKET_VARIABLE: Final = re.compile(r"WAL[EG]?_(S3|GS|AZ|SWIFT|SSH)_(BUCKET|PREFIX)")
_ARCHIVE_VARIABLE: Final = re.compile(r"WAL[EG]_(S3|GS|AZ)_PREFIX")


class ZalandoCluster(PatroniOperatedCluster):
    """A cluster defined by a ``postgresql`` resource and the operator's ``OperatorConfiguration`` or ``ConfigMap``."""

    OPERATOR = "Zalando's operator"
    LIVE_RESOURCES = "postgresqls.acid.zalan.do,operatorconfigurations"
    PARAMETERS = (("spec", "postgresql", "parameters"),)
    DYNAMIC = ("spec", "patroni")
    TIMING: ClassVar[dict[str, Path]] = {
        key: ("spec", "patroni", key) for key in ("ttl", "loop_wait", "retry_timeout")
    }
    KEY_SECTIONS: ClassVar[Mapping[str, Path]] = dict.fromkeys(SYNCHRONOUS_KEYS, DYNAMIC)
    ADVICE: ClassVar[Mapping[str, str]] = {
        "synchronous": "set spec.patroni.synchronous_mode to true",
        "insist": "set spec.patroni.synchronous_mode_strict to true",
        "spread": "In the operator's configuration, set enable_pod_antiaffinity to true and "
        "pod_antiaffinity_preferred_during_scheduling to false",
        "budget": "In the operator's configuration, set enable_pod_disruption_budget to true",
        "backup": "Configure a bucket for WAL-G, or set spec.enableLogicalBackup to true",
        "archive": "Give each cluster its own prefix",
    }

    @staticmethod
    def is_complete(data: Mapping[str, JsonValue]) -> bool:
        """Return whether a spec has the main fields that the CustomResourceDefinition requires."""
        return data.keys() >= {"numberOfInstances", "volume", "postgresql"}

    @cached_property
    def related(self) -> Sequence[ResourceValues]:
        """The operator's configuration resource, as a list of at most one.

        If there are several, the one nearest to the cluster's file in the directory tree is used. A tie gives none.
        """
        found = [*self.resources.of_kind["OperatorConfiguration"], *self.resources.of_kind["ConfigMap"]]
        return [closest] if (closest := self.closest(found)) else []

    def option(self, section: str, key: str) -> FileSetting:
        """Return a setting from the operator's configuration. Raises UnknownValueError if that is not known.

        ``section`` is ignored for a ConfigMap, which has no sections and holds only strings.
        """
        if not self.related:
            raise UnknownValueError(self.values.place(key), _NO_CONFIGURATION)
        configuration = self.related[0]
        if configuration.resource.kind == "ConfigMap":
            return configuration.at("data", key)
        return configuration.at("configuration", *filter(None, [section]), key)

    @property
    def instances(self) -> StatedNumber:
        """The number of servers, within the operator's ``min_instances`` and ``max_instances`` if those are known."""
        path = ("spec", "numberOfInstances")
        stated = StatedNumber(self.values.at(*path), self.values.integer(*path, default=1))
        if not self.related:
            return stated
        least, most = self.option("", "min_instances"), self.option("", "max_instances")
        if stated.value < least.number(-1):
            return StatedNumber(least, least.number(-1))
        return StatedNumber(most, most.number(-1)) if 0 <= most.number(-1) < stated.value else stated

    @property
    def low_instance_limit(self) -> FileSetting | None:
        """The operator's ``max_instances`` if it is known and allows fewer than three servers, or else None."""
        if not self.related:
            return None
        most = self.option("", "max_instances")
        return most if 0 <= most.number(-1) < 3 else None

    @property
    def is_replica(self) -> bool:
        """Whether ``spec.standby`` makes this a standby cluster."""
        return self.values.has("spec", "standby")

    @property
    def failsafe_mode(self) -> FileSetting:
        """Patroni's ``failsafe_mode`` from the cluster's manifest, or else from the operator's configuration."""
        own = self.dynamic("failsafe_mode")
        return own or self.option("patroni", "enable_patroni_failsafe_mode") or own

    @property
    def spread(self) -> PodSpread:
        """The rules that keep the pods apart. By default, there are none."""
        spread = PodSpread(self.values.place("spec", "topologySpreadConstraints"))
        spread.add_constraints(self.values, spread.at.path)
        if spread.required:
            return spread
        enabled = self.option("kubernetes", "enable_pod_antiaffinity")
        if enabled.is_on:
            preferred = self.option("kubernetes", "pod_antiaffinity_preferred_during_scheduling")
            key = self.option("kubernetes", "pod_antiaffinity_topology_key").text or NODE_KEY
            spread.add(key, is_required=not preferred.is_on)
            spread.at = preferred if preferred.is_on else enabled
        elif not spread.preferred:
            spread.at = enabled
        return spread

    @property
    def missing_budget(self) -> FileSetting | None:
        """The option that turns the disruption budget off, or None. The operator creates a budget by default."""
        enabled = self.option("kubernetes", "enable_pod_disruption_budget")
        return enabled if enabled.word == "off" else None

    @property
    def blocking_budget(self) -> None:
        """Always None, because the operator is expected to move the primary off a node that is being drained."""

    def poolers(self) -> Iterator[StatedNumber]:
        """Yield the number of pods of the connection pooler, which is two by default."""
        values = self.values
        if not values.switch(
            "spec", "enableConnectionPooler", default=values.has("spec", "connectionPooler")
        ):
            return
        stated = values.at("spec", "connectionPooler", "numberOfInstances") or self.option(
            "connection_pooler", "connection_pooler_number_of_instances"
        )
        yield StatedNumber(stated, stated.number(2))

    @property
    def stalled_primary_wait(self) -> None:
        """Always None, because the manifest cannot set how long Patroni waits for a primary (primary_start_timeout)."""

    @property
    def uses_slots(self) -> bool:
        """Always True, because Spilo turns replication slots on."""
        return True

    def wal_volumes(self) -> Iterator[StatedNumber]:
        """Yield the size in bytes of the data volume, which also holds the WAL."""
        if size_bytes := self.values.size_bytes("spec", "volume", "size"):
            yield StatedNumber(self.values.at("spec", "volume", "size"), size_bytes)

    def _variables(self) -> dict[str, Path]:
        return {self.values.at(*entry, "name").text: entry for entry in self.values.entries("spec", "env")}

    @property
    def missing_backup(self) -> FileSetting | None:
        """Where to report that the cluster has no backup (``spec.enableLogicalBackup``), or None if it may have one.

        Spilo, the operator's PostgreSQL image, reads its backup bucket from environment variables. A ConfigMap or
        Secret that supplies variables to the pods may set such a bucket, so it counts as a possible backup.
        """
        is_configured = (
            self.values.switch("spec", "enableLogicalBackup", default=False)
            or any(map(_BACKUP_VARIABLE.match, self._variables()))
            or self.values.has("spec", "envFrom")
            or self.parameter("archive_command")
            or any(self.option(*option).text for option in _BACKUP_OPTIONS)
        )
        return None if is_configured else self.values.place("spec", "enableLogicalBackup")

    @property
    def unscheduled_archive(self) -> None:
        """Always None, because Spilo schedules a daily base backup by default."""

    @property
    def disabled_archiving(self) -> FileSetting | None:
        """The manifest's ``archive_mode`` if it turns archiving off although a bucket is configured, or None.

        The manifest's value overrides Spilo's.
        """
        mode = self.parameter("archive_mode")
        if as_boolean(mode.value) is not False:
            return None
        has_bucket = any(map(_BUCKET_VARIABLE.fullmatch, self._variables())) or any(
            self.option("aws_or_gcp", key).text for key in _BUCKET_OPTIONS
        )
        return mode if has_bucket else None

    def _archives(self) -> Iterator[WalArchive]:
        """Yield the WAL archives whose location is set by a variable such as ``WALG_S3_PREFIX``.

        By default, any other archive's path contains the cluster's name, so it is assumed not to collide.
        """
        variables = self._variables()
        endpoint = [
            (self.values, (*variables[name], "value")) for name in variables.keys() & {"AWS_ENDPOINT"}
        ]
        for name, entry in variables.items():
            if _ARCHIVE_VARIABLE.fullmatch(name) and (prefix := self.values.place(*entry, "value")):
                parts = [(self.values, prefix.path), *endpoint]
                place = tuple(self.values.place(*path).text.rstrip("/") for _, path in parts)
                yield WalArchive(prefix, place, parts)
