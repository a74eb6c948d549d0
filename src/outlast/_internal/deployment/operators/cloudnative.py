"""A cluster of CloudNativePG. The defaults are those of api/v1/cluster_types.go in release 1.30."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from posixpath import dirname
from typing import ClassVar, Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import UnknownValueError
from outlast._internal.deployment.operators import cloudnative_timing as timing
from outlast._internal.deployment.operators.cluster import (
    FailoverWait,
    OperatedCluster,
    StatedNumber,
    SynchronousCommits,
    WalArchive,
)
from outlast._internal.deployment.operators.index import CLUSTER_NAME as CLUSTER_NAME
from outlast._internal.deployment.operators.placement import NODE_KEY, PodSpread
from outlast._internal.deployment.operators.resource import ResourceValues

SYNCHRONOUS: Final = ("spec", "postgresql", "synchronous")
OBJECT_STORE: Final = ("spec", "backup", "barmanObjectStore")
_BARMAN_PLUGIN: Final = "barman-cloud.cloudnative-pg.io"
_LOCAL_SERVICE: Final = re.compile(r"\w+://[\w-]+(:\d+)?")
"""Matches an endpoint with an unqualified host name, which is a Service in the cluster's own namespace."""
_AFFINITY: Final = ("spec", "affinity")
_ANNOTATIONS: Final = ("metadata", "annotations")
_SKIP_ARCHIVING: Final = (*_ANNOTATIONS, "cnpg.io/skipWalArchiving")
_STORE_NAME: Final = ("parameters", "barmanObjectName")
_SERVER_NAME: Final = ("parameters", "serverName")
_OWN_NAME: Final = ("metadata", "name")


class CloudNativeCluster(OperatedCluster):
    """A ``Cluster``, with its ``Pooler``, ``ScheduledBackup`` and ``ObjectStore`` resources."""

    OPERATOR = "CloudNativePG"
    LIVE_RESOURCES = "clusters.postgresql.cnpg.io,poolers,scheduledbackups"
    PARAMETERS = (("spec", "postgresql", "parameters"),)
    KEY_SECTIONS: ClassVar[Mapping[str, Path]] = {
        "synchronous": ("spec", "postgresql"),
        "minSyncReplicas": ("spec",),
        "maxSyncReplicas": ("spec",),
        "dataDurability": SYNCHRONOUS,
        "failoverQuorum": SYNCHRONOUS,
    }
    ADVICE: ClassVar[Mapping[str, str]] = {
        "synchronous": "set spec.postgresql.synchronous to {method: any, number: 1} (from CloudNativePG 1.24)",
        "insist": "use spec.postgresql.synchronous with dataDurability: required",
        "spread": "In spec.affinity, set enablePodAntiAffinity to true and podAntiAffinityType to required",
        "budget": "Set spec.enablePDB to true",
        "drain": "Add a standby, or set spec.enablePDB to false",
        "backup": "Add a backup plugin or volume snapshots, and a ScheduledBackup",
        "schedule": "Add a ScheduledBackup",
        "archive": "Give each cluster its own serverName or destinationPath",
    }

    @staticmethod
    def is_complete(data: Mapping[str, JsonValue]) -> bool:
        """Return whether a spec has a storage size or template, which the operator's webhook requires."""
        storage = data.get("storage")
        return bool(storage.keys() & {"size", "pvcTemplate"} if isinstance(storage, dict) else storage)

    @property
    def related(self) -> Sequence[ResourceValues]:
        """The cluster's poolers and scheduled backups."""
        return [*self._own_poolers, *self.scheduled_backups]

    @cached_property
    def scheduled_backups(self) -> list[ResourceValues]:
        """The scheduled backups that name the cluster."""
        return self._naming_it("ScheduledBackup")

    @cached_property
    def _own_poolers(self) -> list[ResourceValues]:
        return self._naming_it("Pooler")

    def _naming_it(self, kind: str) -> list[ResourceValues]:
        """Return the resources of a kind that name this cluster.

        If several clusters have the same name, a resource belongs to the cluster whose file is closest.
        """
        return [values for values in self.resources.naming[self.values] if values.resource.kind == kind]

    @property
    def times(self) -> timing.FailoverTimes:
        """How long a failover takes. A time reads only the settings that it depends on."""
        return timing.FailoverTimes(
            lambda path: self.values.integer(*path.split("."), default=timing.DEFAULTS[path])
        )

    def _number(self, *path: str, default: int) -> StatedNumber:
        return StatedNumber(self.values.at(*path), self.values.integer(*path, default=default))

    @property
    def instances(self) -> StatedNumber:
        """The number of PostgreSQL servers, from ``spec.instances``."""
        return self._number("spec", "instances", default=1)

    @property
    def is_replica(self) -> bool:
        """Whether ``spec.replica`` makes this a replica cluster, through either ``enabled`` or ``primary``."""
        values = self.values
        if not values.has("spec", "replica"):
            return False
        if values.at("spec", "replica", "enabled"):
            return values.switch("spec", "replica", "enabled", default=False)
        own_name = values.at("spec", "replica", "self") or values.at("metadata", "name")
        return own_name.text != values.at("spec", "replica", "primary").text

    @property
    def synchronous(self) -> SynchronousCommits:
        """The synchronous replication settings.

        With the legacy minSyncReplicas and maxSyncReplicas, the operator lowers the count to the number of
        ready standbys.
        """
        values = self.values
        if not values.has(*SYNCHRONOUS):
            legacy = self._number("spec", "maxSyncReplicas", default=0)
            at = legacy.at if legacy.value else values.place(*SYNCHRONOUS)
            return SynchronousCommits(at, int(legacy.value), insists=False, insists_at=at)
        number = self._number(*SYNCHRONOUS, "number", default=1)
        durability = values.at(*SYNCHRONOUS, "dataDurability")
        outside = sum(
            len(values.entries(*SYNCHRONOUS, key)) for key in ("standbyNamesPre", "standbyNamesPost")
        )
        return SynchronousCommits(
            number.at, int(number.value), durability.text != "preferred", durability, outside
        )

    @property
    def spread(self) -> PodSpread:
        """The rules that keep the pods apart. By default, the operator prefers different nodes."""
        values = self.values
        kind = values.at(*_AFFINITY, "podAntiAffinityType")
        if values.switch(*_AFFINITY, "enablePodAntiAffinity", default=True):
            spread = PodSpread(kind)
            key = values.at(*_AFFINITY, "topologyKey").text or NODE_KEY
            spread.add(key, is_required=kind.text == "required")
        else:
            spread = PodSpread(values.at(*_AFFINITY, "enablePodAntiAffinity"))
        spread.add_anti_affinity(values, (*_AFFINITY, "additionalPodAntiAffinity"))
        spread.add_constraints(values, ("spec", "topologySpreadConstraints"))
        spread.pinned_by = values.at(*_AFFINITY, "nodeSelector", NODE_KEY) or None
        return spread

    @property
    def missing_budget(self) -> FileSetting | None:
        """``spec.enablePDB`` (added in 1.23) if it turns the disruption budget off, or else None."""
        return (
            None
            if self.values.switch("spec", "enablePDB", default=True)
            else self.values.at("spec", "enablePDB")
        )

    @property
    def blocking_budget(self) -> FileSetting | None:
        """``spec.instances`` if the cluster has one instance and its disruption budget blocks a drain, or else None.

        The primary can be evicted only after a switchover, or in a maintenance window.
        """
        if self.instances.value != 1 or self.missing_budget:
            return None
        in_maintenance = self.values.switch("spec", "nodeMaintenanceWindow", "inProgress", default=False)
        return None if in_maintenance else self.instances.at

    def poolers(self) -> Iterator[StatedNumber]:
        """Yield the number of pods of each read-write ``Pooler``. The default is one."""
        for pooler in self._own_poolers:
            if pooler.at("spec", "type").text in ("", "rw"):
                yield StatedNumber(
                    pooler.at("spec", "instances"), pooler.integer("spec", "instances", default=1)
                )

    @property
    def failover_wait(self) -> FailoverWait:
        """The wait before a failover.

        The operator acts once the primary's pod is not ready. From 1.30, a standby then waits for the
        primary's lease.
        """
        delay = self._number("spec", "failoverDelay", default=0)
        lease_s = self.times.value(timing.LEASE)
        noticed_s = timing.NODE_LOSS_NOTICED_S[1]
        parts = (
            f"up to {noticed_s} s until Kubernetes gives up the node, {timing.STATUS_TIMEOUT_S} s in which the "
            f"operator waits for its answer, {delay.value:g} s of failoverDelay, "
            f"{lease_s} s for the primary's lease (from CloudNativePG 1.30), "
            f"and {timing.PROMOTION_S} s for the promotion"
        )
        return FailoverWait(delay, delay.value, self.times.lost_node_s, parts)

    @property
    def disabled_failover(self) -> FileSetting | None:
        """The annotation that disables the operator's reconciliation loop, and with it failover, or None."""
        loop = self.values.at(*_ANNOTATIONS, "cnpg.io/reconciliationLoop")
        return loop if loop.text == "disabled" else None

    @property
    def stalled_primary_wait(self) -> StatedNumber:
        """``spec.switchoverDelay``: the seconds allowed for the primary's fast shutdown, which includes archiving."""
        return self._number("spec", "switchoverDelay", default=3600)

    @property
    def smart_shutdown(self) -> StatedNumber:
        """The seconds for which a stopping pod keeps serving its sessions.

        This is ``smartShutdownTimeout``, or 0 if ``stopDelay`` is not longer than that timeout.
        """
        return StatedNumber(self.values.at("spec", "smartShutdownTimeout"), self.times.smart_shutdown_s)

    @property
    def liveness_timeout(self) -> StatedNumber:
        """The seconds of failed liveness probes after which the kubelet stops a server."""
        stated = filter(self.times.value, (timing.LIVENESS_FAILURES, timing.LIVENESS_TIMEOUT))
        path = next(stated, timing.LIVENESS_PERIOD)
        return StatedNumber(self.values.at(*path.split(".")), self.times.failing_probes_s)

    @property
    def uses_slots(self) -> bool:
        """Whether the standbys have replication slots, which is the default from 1.21."""
        return self.values.switch("spec", "replicationSlots", "highAvailability", "enabled", default=True)

    def wal_volumes(self) -> Iterator[StatedNumber]:
        """Yield the size in bytes of the WAL volume: ``spec.walStorage``, or else ``spec.storage``."""
        volume = ("spec", "walStorage" if self.values.has("spec", "walStorage") else "storage")
        for path in ((*volume, "size"), (*volume, "pvcTemplate", "resources", "requests", "storage")):
            if size_bytes := self.values.size_bytes(*path):
                yield StatedNumber(self.values.at(*path), size_bytes)
                return

    @property
    def plugins(self) -> list[Path]:
        """The path of each plugin that is enabled."""
        listed = self.values.entries("spec", "plugins")
        return [plugin for plugin in listed if self.values.switch(*plugin, "enabled", default=True)]

    @property
    def missing_backup(self) -> FileSetting | None:
        """The location of ``spec.backup`` if no backup is configured. Any plugin is assumed to take backups."""
        values = self.values
        is_configured = (
            values.has(*OBJECT_STORE) or self.plugins or values.has("spec", "backup", "volumeSnapshot")
        )
        return None if is_configured else values.place("spec", "backup")

    @property
    def disabled_archiving(self) -> FileSetting | None:
        """The annotation that skips a configured WAL archive, or None. Snapshot backups alone need no archive."""
        if not self._archive_section:
            return None
        skip = self.values.at(*_SKIP_ARCHIVING)
        return skip if skip.text == "enabled" else None

    @property
    def unscheduled_archive(self) -> FileSetting | None:
        """The WAL archive's section if no ScheduledBackup takes base backups, or else None.

        The result is None if any ScheduledBackup may belong to this cluster.

        It is also None if the user passed individual files instead of a directory, because the user may have left out
        the ScheduledBackup. This does not apply if a ScheduledBackup has a wrong cluster name (``stray_backup``),
        because that backup was probably meant for this cluster.
        """
        if self.scheduled_backups or self.values.is_left_out or "ScheduledBackup" in self.unread_text:
            return None
        if self.is_alone and not self.stray_backup:
            return None
        if not self._archive_section or self.disabled_archiving or self._possible_backups():
            return None
        return self.values.place(*self._archive_section)

    @property
    def suspended_backup(self) -> FileSetting | None:
        """The ``suspend`` setting of the cluster's first ScheduledBackup, or None.

        The result is None unless every ScheduledBackup that may belong to this cluster is suspended.
        """
        if not self.scheduled_backups or "ScheduledBackup" in self.unread_text:
            return None
        backups = [*self.scheduled_backups, *self._possible_backups()]
        if not all(backup.switch("spec", "suspend", default=False) for backup in backups):
            return None
        return backups[0].at("spec", "suspend")

    @property
    def stray_backup(self) -> ResourceValues | None:
        """A ScheduledBackup in the cluster's directory that names none of the clusters in the files."""
        return next(filter(self._is_beside, self.resources.stray_backups), None)

    @property
    def missing_store(self) -> FileSetting | None:
        """The setting that names a missing ObjectStore, or None.

        The result is None unless the cluster's directory defines at least one ObjectStore.
        """
        nearby = self.resources.in_directory["ObjectStore", dirname(self.values.resource.file)]
        if not any(map(self._is_beside, nearby)) or "kind: ObjectStore" in self.unread_text:
            return None
        if not (plugin := self._barman_plugin) or not (name := self.values.at(*plugin, *_STORE_NAME)):
            return None
        return None if self.resources.possibly_stating("ObjectStore", name.text, *_OWN_NAME) else name

    def _is_beside(self, values: ResourceValues) -> bool:
        """Return whether a resource may be in the cluster's namespace, and is in its directory."""
        own, other = self.values.resource, values.resource
        may_share_namespace = not own.namespace or other.namespace in ("", own.namespace)
        return may_share_namespace and dirname(own.file) == dirname(other.file)

    def _possible_backups(self) -> list[ResourceValues]:
        """Return the ScheduledBackups that may name this cluster.

        Namespaces are ignored, because a Kustomize overlay may change them.
        """
        try:
            name = self.values.at(*_OWN_NAME).text
        except UnknownValueError:
            return self.resources.of_kind["ScheduledBackup"]
        return self.resources.possibly_stating("ScheduledBackup", name, *CLUSTER_NAME)

    @property
    def _barman_plugin(self) -> Path:
        return next(
            (path for path in self.plugins if self.values.at(*path, "name").text == _BARMAN_PLUGIN), ()
        )

    @property
    def _archive_section(self) -> Path:
        return self._barman_plugin or (OBJECT_STORE if self.values.has(*OBJECT_STORE) else ())

    @property
    def restored_archive(self) -> FileSetting | None:
        """The ``serverName`` setting if the cluster restores from the archive that it writes to, or else None.

        The result is also None if the operator's check for an empty archive is turned off.
        """
        values = self.values
        if not self._archive_section or not (source := self._recovery_source):
            return None
        at = self._shared_with(source)
        if at is None or self.disabled_archiving:
            return None
        return None if values.at(*_ANNOTATIONS, "cnpg.io/skipEmptyWalArchiveCheck").text == "enabled" else at

    @property
    def _recovery_source(self) -> Path:
        name = self.values.at("spec", "bootstrap", "recovery", "source").text
        sources = self.values.entries("spec", "externalClusters") if name else []
        return next((path for path in sources if self.values.at(*path, "name").text == name), ())

    def _shared_with(self, source: Path) -> FileSetting | None:
        """Return this cluster's ``serverName`` setting if the cluster and the recovery ``source`` share an archive.

        A source's ``serverName`` defaults to this cluster's name if the source uses the Barman plugin. It defaults to
        the source's own name if the source uses the built-in ``barmanObjectStore``.
        """
        values, plugin, section = self.values, (*source, "plugin"), (*source, "barmanObjectStore")
        theirs = None
        if values.has(*section):
            theirs = self._archive(values, section, (*section, "serverName"), (*source, "name"))
        elif values.at(*plugin, "name").text == _BARMAN_PLUGIN:
            own = self._barman_plugin
            if own and values.at(*own, *_STORE_NAME).text == values.at(*plugin, *_STORE_NAME).text:
                names = {
                    (values.at(*path, *_SERVER_NAME) or values.at(*_OWN_NAME)).text for path in (own, plugin)
                }
                return values.at(*own, *_SERVER_NAME) if len(names) == 1 else None
            theirs = self._plugin_archive(plugin)
        for archive in self.archives:
            if theirs and archive.place == theirs.place:
                archive.require_known()
                theirs.require_known()
                return archive.at
        return None

    def _archives(self) -> Iterator[WalArchive]:
        """Yield the cluster's WAL archives.

        Barman writes to a directory named after the server, below the destination.
        """
        if self.values.place(*_SKIP_ARCHIVING).text == "enabled":
            return
        if self.values.has(*OBJECT_STORE):
            yield self._archive(self.values, OBJECT_STORE, (*OBJECT_STORE, "serverName"))
        if (plugin := self._barman_plugin) and (archive := self._plugin_archive(plugin)):
            yield archive

    def _plugin_archive(self, plugin: Path) -> WalArchive | None:
        name = self.values.at(*plugin, *_STORE_NAME).text
        store = self.closest(self.resources.closest("ObjectStore", name, self.values))
        return self._archive(store, ("spec", "configuration"), (*plugin, *_SERVER_NAME)) if store else None

    def _archive(
        self, store: ResourceValues, section: Path, name_path: Path, default_path: Path = _OWN_NAME
    ) -> WalArchive:
        values = self.values
        parts = [
            (store, (*section, "destinationPath")),
            (store, (*section, "endpointURL")),
            (values, name_path if values.place(*name_path) else default_path),
        ]
        destination, endpoint, server = (own.place(*path).text.rstrip("/") for own, path in parts)
        place = [f"{destination}/{server}", endpoint]
        if _LOCAL_SERVICE.fullmatch(endpoint):
            place.append(values.resource.namespace or values.resource.file)
        parts += [(values, name_path), (values, _SKIP_ARCHIVING)]
        return WalArchive(values.place(*name_path), tuple(place), parts)
