"""A cluster of CloudNativePG. The defaults are those of api/v1/cluster_types.go in release 1.30."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import ClassVar, Final

from pydantic import JsonValue

from outlast.config.formats.base import Path
from outlast.plugins._deployment.formats.settings import FileSetting
from outlast.plugins._deployment.operators.cluster import (
    FailoverWait,
    OperatedCluster,
    StatedNumber,
    SynchronousCommits,
    WalArchive,
)
from outlast.plugins._deployment.operators.placement import NODE_KEY, PodSpread
from outlast.plugins._deployment.operators.resource import ResourceValues, UnknownValueError

SYNCHRONOUS: Final = ("spec", "postgresql", "synchronous")
OBJECT_STORE: Final = ("spec", "backup", "barmanObjectStore")
NODE_LOSS_NOTICED_S: Final = (40, 55)
"""With Kubernetes's defaults, the earliest and the latest that the pods of a lost node stop being ready."""
PROMOTION_S: Final = 15
"""From the operator's decision until the Service leads to the new primary, apart from the lease."""
_BARMAN_PLUGIN: Final = "barman-cloud.cloudnative-pg.io"
_LOCAL_SERVICE: Final = re.compile(r"\w+://[\w-]+(:\d+)?")
"""An endpoint in the cluster's own namespace."""
_AFFINITY: Final = ("spec", "affinity")
_CLUSTER_NAME: Final = ("spec", "cluster", "name")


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
        """The webhook demands a size."""
        storage = data.get("storage")
        return bool(storage.keys() & {"size", "pvcTemplate"} if isinstance(storage, dict) else storage)

    @property
    def related(self) -> Sequence[ResourceValues]:
        """Its poolers and scheduled backups."""
        return [*self._own_poolers, *self.scheduled_backups]

    @cached_property
    def scheduled_backups(self) -> list[ResourceValues]:
        """The scheduled backups that name it."""
        return self._naming_it("ScheduledBackup")

    @cached_property
    def _own_poolers(self) -> list[ResourceValues]:
        return self._naming_it("Pooler")

    def _naming_it(self, kind: str) -> list[ResourceValues]:
        """Among clusters of one name, a resource belongs to the closest."""
        name = self.values.resource.name
        namesakes = [other for other in self.others if other.values.resource.name == name]
        return [
            values
            for values in self.beside(kind)
            if values.resource.get(*_CLUSTER_NAME) == name
            and not any(
                other.closeness(values) > self.closeness(values) and values in other.beside(kind)
                for other in namesakes
            )
        ]

    def _number(self, *path: str, default: int) -> StatedNumber:
        return StatedNumber(self.values.at(*path), self.values.integer(*path, default=default))

    @property
    def instances(self) -> StatedNumber:
        """``spec.instances``."""
        return self._number("spec", "instances", default=1)

    @property
    def is_replica(self) -> bool:
        """``spec.replica``, in either of its forms."""
        values = self.values
        if not values.has("spec", "replica"):
            return False
        if values.at("spec", "replica", "enabled"):
            return values.switch("spec", "replica", "enabled", default=False)
        own_name = values.at("spec", "replica", "self") or values.at("metadata", "name")
        return own_name.text != values.at("spec", "replica", "primary").text

    @property
    def synchronous(self) -> SynchronousCommits:
        """With the older minSyncReplicas, the operator lowers the count to the standbys that are ready."""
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
        """By default, the operator prefers different nodes."""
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
        """``spec.enablePDB``, from 1.23."""
        return (
            None
            if self.values.switch("spec", "enablePDB", default=True)
            else self.values.at("spec", "enablePDB")
        )

    @property
    def blocking_budget(self) -> FileSetting | None:
        """The primary's budget yields only to a switchover, or in a maintenance window."""
        if self.instances.value != 1 or self.missing_budget:
            return None
        in_maintenance = self.values.switch("spec", "nodeMaintenanceWindow", "inProgress", default=False)
        return None if in_maintenance else self.instances.at

    def poolers(self) -> Iterator[StatedNumber]:
        """A ``Pooler`` has one pod by default."""
        for pooler in self._own_poolers:
            if pooler.at("spec", "type").text in ("", "rw"):
                yield StatedNumber(
                    pooler.at("spec", "instances"), pooler.integer("spec", "instances", default=1)
                )

    @property
    def failover_wait(self) -> FailoverWait:
        """The operator acts once the primary's pod is not ready. From 1.30, a standby then waits for the lease."""
        delay = self._number("spec", "failoverDelay", default=0)
        lease_s = self.values.integer("spec", "primaryLease", "leaseDurationSeconds", default=15)
        noticed_s = NODE_LOSS_NOTICED_S[1]
        parts = (
            f"up to {noticed_s} s until Kubernetes gives up the node, {delay.value:g} s of failoverDelay, "
            f"{lease_s} s for the primary's lease (from CloudNativePG 1.30), and {PROMOTION_S} s for the promotion"
        )
        return FailoverWait(delay, delay.value, noticed_s + delay.value + lease_s + PROMOTION_S, parts)

    @property
    def stalled_primary_wait(self) -> StatedNumber:
        """The fast shutdown of a switchover or a failover, which includes archiving."""
        return self._number("spec", "switchoverDelay", default=3600)

    @property
    def smart_shutdown(self) -> StatedNumber:
        """For how many seconds a pod that must stop serves its sessions. It skips that unless stopDelay is longer."""
        timeout = self._number("spec", "smartShutdownTimeout", default=180)
        is_skipped = (self.values.integer("spec", "stopDelay", default=0) or 1800) <= timeout.value
        return StatedNumber(timeout.at, 0) if is_skipped else timeout

    @property
    def liveness_timeout(self) -> StatedNumber:
        """After how many seconds of failed probes the kubelet stops a server."""
        probe = ("spec", "probes", "liveness")
        period = self._number(*probe, "periodSeconds", default=10)
        threshold = self._number(*probe, "failureThreshold", default=0)
        timeout = self._number("spec", "livenessProbeTimeout", default=0)
        if threshold.value:
            return StatedNumber(threshold.at, threshold.value * period.value)
        return timeout if timeout.value else StatedNumber(period.at, 3 * period.value)

    @property
    def uses_slots(self) -> bool:
        """On by default from 1.21."""
        return self.values.switch("spec", "replicationSlots", "highAvailability", "enabled", default=True)

    def wal_volumes(self) -> Iterator[StatedNumber]:
        """``spec.walStorage``, or else ``spec.storage``."""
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
        """Any plugin may take backups."""
        values = self.values
        is_configured = (
            values.has(*OBJECT_STORE) or self.plugins or values.has("spec", "backup", "volumeSnapshot")
        )
        return None if is_configured else values.place("spec", "backup")

    @property
    def unscheduled_archive(self) -> FileSetting | None:
        """A ScheduledBackup that may be its own counts."""
        may_be_elsewhere = self.is_alone or self.values.is_left_out or "ScheduledBackup" in self.unread_text
        if self.scheduled_backups or may_be_elsewhere:
            return None
        plugin = self._barman_plugin
        if not plugin and not self.values.has(*OBJECT_STORE):
            return None
        backups = [values for values in self.resources if values.resource.kind == "ScheduledBackup"]
        if any(map(self._may_name_it, backups)):
            return None
        return self.values.place(*plugin or OBJECT_STORE)

    def _may_name_it(self, backup: ResourceValues) -> bool:
        """An overlay may also move it to this cluster's namespace."""
        try:
            return backup.at(*_CLUSTER_NAME).text == self.values.at("metadata", "name").text
        except UnknownValueError:
            return True

    @property
    def _barman_plugin(self) -> Path:
        return next(
            (path for path in self.plugins if self.values.at(*path, "name").text == _BARMAN_PLUGIN), ()
        )

    def _archives(self) -> Iterator[WalArchive]:
        """Barman writes below the destination, in a directory named after the server."""
        if self.values.has(*OBJECT_STORE):
            yield self._archive(self.values, OBJECT_STORE, (*OBJECT_STORE, "serverName"))
        if plugin := self._barman_plugin:
            name = self.values.at(*plugin, "parameters", "barmanObjectName").text
            stores = [store for store in self.beside("ObjectStore") if store.resource.name == name]
            if store := self.closest(stores):
                yield self._archive(store, ("spec", "configuration"), (*plugin, "parameters", "serverName"))

    def _archive(self, store: ResourceValues, section: Path, name_path: Path) -> WalArchive:
        values = self.values
        server_path = name_path if values.place(*name_path) else ("metadata", "name")
        parts = [
            (store, (*section, "destinationPath")),
            (store, (*section, "endpointURL")),
            (values, server_path),
            (values, name_path),
        ]
        destination, endpoint, server, _ = (own.place(*path).text.rstrip("/") for own, path in parts)
        place = [f"{destination}/{server}", endpoint]
        if _LOCAL_SERVICE.fullmatch(endpoint):
            place.append(values.resource.namespace or values.resource.file)
        return WalArchive(values.place(*name_path), tuple(place), parts)
