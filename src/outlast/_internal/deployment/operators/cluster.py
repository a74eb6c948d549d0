"""The interface through which review rules read a PostgreSQL cluster's manifests, whatever its Kubernetes operator."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import ClassVar, Final

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.unknown import UnknownValueError
from outlast._internal.deployment.model.parameters import ServerParameters
from outlast._internal.deployment.operators.index import ResourceIndex
from outlast._internal.deployment.operators.placement import PodSpread
from outlast._internal.deployment.operators.resource import ResourceValues, WrongTypeError

_OPERATORS_OWN: Final = ("archive_mode", "archive_command", "restore_command", "synchronous_standby_names")
"""Parameters that operators usually set themselves or reject, so ``server_parameters`` leaves them out."""


@dataclass(frozen=True, slots=True)
class SynchronousCommits:
    """How many standbys a commit waits for.

    Attributes:
        at: The setting at which a finding is reported. It may be unset.
        insists: Whether commits still wait while too few standbys are available.
        insists_at: The setting that controls ``insists``.
        outside: How many standbys outside the cluster may also confirm a commit.
    """

    at: FileSetting
    count: int
    insists: bool
    insists_at: FileSetting
    outside: int = 0


@dataclass(frozen=True, slots=True)
class StatedNumber:
    """An effective numeric value, with the setting that controls it. The setting may be unset."""

    at: FileSetting
    value: float


@dataclass(frozen=True, slots=True)
class FailoverWait:
    """The time from a failure of the primary's node until a standby is promoted.

    Attributes:
        setting: The main setting of the wait, in seconds: ``failoverDelay`` or Patroni's ``ttl``.
        parts: A description of the waits that add up to ``longest_s``.
    """

    setting: StatedNumber
    shortest_s: float
    longest_s: float
    parts: str


@dataclass(frozen=True, slots=True)
class WalArchive:
    """The location of a cluster's WAL archive.

    Attributes:
        at: The setting that the user would change to move the archive.
        place: The location as written, with any variables unexpanded. Clusters with the same ``place`` collide.
        parts: The settings that determine the location, each as a Kubernetes resource and a path in that resource.
        is_certain: False if a Kubernetes Secret may override the location.
    """

    at: FileSetting
    place: tuple[str, ...]
    parts: Sequence[tuple[ResourceValues, Path]]
    is_certain: bool = True

    def require_known(self) -> None:
        """Raise UnknownValueError if a template or an overlay may still change the location."""
        for values, path in self.parts:
            values.at(*path)


@dataclass(eq=False)
class OperatedCluster(ABC):
    """A cluster that a Kubernetes operator runs.

    Most properties raise UnknownValueError if a template or an overlay may still change a value that they need, and
    WrongTypeError if such a value has the wrong type.

    Attributes:
        values: The cluster's own resource.
        resources: All operator resources in the user's files.
        sources: The text of each file with such a resource.
        unread_text: The operator documents that could not be parsed, such as templates.
        is_alone: Whether the user passed individual files and no directory. Related resources may then be in files
            that the review has not seen.
        archiving_to: The clusters in the files, by the ``place`` of each of their archives.
        rto_s: The longest downtime that the user accepts, or None.
    """

    OPERATOR: ClassVar[str]
    LIVE_RESOURCES: ClassVar[str]
    """What ``kubectl get`` must list for a review of the running cluster."""
    PARAMETERS: ClassVar[Sequence[Path]]
    """The sections that hold PostgreSQL's parameters. The first section that sets a parameter takes precedence."""
    KEY_SECTIONS: ClassVar[Mapping[str, Path]]
    """For each key that configures synchronous replication, the path of the manifest section where it belongs."""
    ADVICE: ClassVar[Mapping[str, str]]
    """The operator-specific advice that fills the placeholders in the rules' corrections."""

    values: ResourceValues
    resources: ResourceIndex
    sources: Mapping[str, Source] = field(default_factory=dict)
    unread_text: str = ""
    is_alone: bool = False
    name: str = ""
    archiving_to: Mapping[tuple[str, ...], Sequence[OperatedCluster]] = field(default_factory=dict)
    rto_s: float | None = None

    @staticmethod
    @abstractmethod
    def is_complete(data: Mapping[str, JsonValue]) -> bool:
        """Return whether a spec has the fields that the operator requires. A patch usually lacks them."""

    @property
    @abstractmethod
    def related(self) -> Sequence[ResourceValues]:
        """The other resources that belong to the cluster."""

    @property
    @abstractmethod
    def instances(self) -> StatedNumber:
        """The number of PostgreSQL servers."""

    @property
    @abstractmethod
    def is_replica(self) -> bool:
        """Whether the cluster replicates from another cluster, and so accepts no writes."""

    @property
    @abstractmethod
    def synchronous(self) -> SynchronousCommits:
        """The synchronous replication settings. The count is 0 if replication is asynchronous."""

    @property
    @abstractmethod
    def spread(self) -> PodSpread:
        """The scheduling rules that keep the cluster's pods apart."""

    @property
    @abstractmethod
    def missing_budget(self) -> FileSetting | None:
        """The setting that leaves the cluster without a disruption budget, or None.

        Without a budget, drains may evict all servers at once.
        """

    @property
    @abstractmethod
    def blocking_budget(self) -> FileSetting | None:
        """The setting that makes the disruption budget block the eviction of a server, or None."""

    @abstractmethod
    def poolers(self) -> Iterator[StatedNumber]:
        """Yield the number of pods of each connection pooler that serves writes."""

    @property
    @abstractmethod
    def failover_wait(self) -> FailoverWait:
        """The wait before a failover."""

    @property
    @abstractmethod
    def stalled_primary_wait(self) -> StatedNumber | None:
        """The seconds allowed for a primary that is slow to stop or recover, or None if a manifest cannot set that."""

    @property
    @abstractmethod
    def uses_slots(self) -> bool:
        """Whether the cluster's standbys have replication slots."""

    @abstractmethod
    def wal_volumes(self) -> Iterator[StatedNumber]:
        """Yield the size in bytes of each kind of volume that holds WAL."""

    @property
    @abstractmethod
    def missing_backup(self) -> FileSetting | None:
        """The manifest setting in which to configure backups, or None if the cluster may have backups."""

    @property
    @abstractmethod
    def unscheduled_archive(self) -> FileSetting | None:
        """The WAL archive's setting if the files show that no base backups are scheduled, or else None."""

    @property
    def disabled_archiving(self) -> FileSetting | None:
        """The setting that turns archiving off, if an archive is configured nevertheless."""
        return None

    @property
    def disabled_failover(self) -> FileSetting | None:
        """The setting that turns automatic failover off, if any."""
        return None

    @property
    def low_instance_limit(self) -> FileSetting | None:
        """The setting of the operator that allows fewer than three servers, if any."""
        return None

    @abstractmethod
    def _archives(self) -> Iterator[WalArchive]:
        """Yield each archive that another cluster could write to as well."""

    @cached_property
    def archives(self) -> list[WalArchive]:
        """The WAL archives that the files show. An unknown or invalid value ends the list instead of raising."""
        found = []
        with suppress(UnknownValueError, WrongTypeError):
            for archive in self._archives():
                found.append(archive)
        return found

    @property
    def files(self) -> list[str]:
        """The files of the cluster's resources."""
        return sorted({values.resource.file for values in (self.values, *self.related)})

    @property
    def has_standbys(self) -> bool:
        """Whether the cluster has more than one server."""
        return self.instances.value > 1

    def parameter(self, name: str) -> FileSetting:
        """Return a parameter of PostgreSQL."""
        found = [self.values.at(*section, name) for section in self.PARAMETERS]
        return next(filter(None, found), found[-1])

    @property
    def server_parameters(self) -> ServerParameters:
        """The PostgreSQL parameters, for the review rules that apply to any PostgreSQL server.

        A parameter whose final value is unknown is left out, instead of raising UnknownValueError.
        """
        settings = FileSettings(replace(self.values.place(*self.PARAMETERS[-1]), value=None))
        for stated in (found for section in self.PARAMETERS for found in self.values.known_below(*section)):
            name = str(stated.path[-1])
            with suppress(UnknownValueError):
                if name not in _OPERATORS_OWN:
                    settings.entries[name.lower()] = self.parameter(name)
        is_synchronous = False
        with suppress(UnknownValueError, WrongTypeError):
            is_synchronous = self.synchronous.count > 0 and not self.is_replica
        return ServerParameters(settings, has_patroni=True, manager_sets_sync=is_synchronous)

    def closest(self, candidates: Sequence[ResourceValues]) -> ResourceValues | None:
        """Return the candidate whose file is closest to the cluster's file, or None unless exactly one is closest."""
        best = max(map(self.closeness, candidates), default=0)
        found = [values for values in candidates if self.closeness(values) == best]
        return found[0] if len(found) == 1 else None

    def closeness(self, values: ResourceValues) -> int:
        """Return how many leading path components a resource's file shares with the cluster's file."""
        own, other = (resource.resource.file.split("/") for resource in (self.values, values))
        pairs = enumerate(zip(own, other, strict=False))
        return next((index for index, (first, second) in pairs if first != second), len(own))
