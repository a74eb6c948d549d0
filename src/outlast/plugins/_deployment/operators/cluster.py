"""What the rules know about a cluster that an operator runs, whichever operator that is."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import ClassVar, Final

from pydantic import JsonValue

from outlast.config.formats.base import Path
from outlast.config.importers.base import Source
from outlast.plugins._deployment.formats.settings import FileSetting, FileSettings
from outlast.plugins._deployment.model.parameters import ServerParameters
from outlast.plugins._deployment.operators.placement import PodSpread
from outlast.plugins._deployment.operators.resource import ResourceValues, UnknownValueError, WrongTypeError

_OPERATORS_OWN: Final = ("archive_mode", "archive_command", "restore_command", "synchronous_standby_names")
"""Parameters whose stated value says nothing about the server, because an operator sets or refuses them."""


@dataclass(frozen=True, slots=True)
class SynchronousCommits:
    """How many standbys a commit waits for.

    Attributes:
        at: The setting that turns this on, or that would.
        insists: Whether commits still wait while too few standbys are available.
        insists_at: The setting that decides that.
        outside: How many standbys outside the cluster may also confirm a commit.
    """

    at: FileSetting
    count: int
    insists: bool
    insists_at: FileSetting
    outside: int = 0


@dataclass(frozen=True, slots=True)
class StatedNumber:
    """A number that takes effect, and the setting that states it or would."""

    at: FileSetting
    value: float


@dataclass(frozen=True, slots=True)
class FailoverWait:
    """How long no standby is promoted after the primary's node has failed.

    Attributes:
        setting: The part that the manifest chooses, in seconds.
        parts: What adds up to ``longest_s``, in words.
    """

    setting: StatedNumber
    shortest_s: float
    longest_s: float
    parts: str


@dataclass(frozen=True, slots=True)
class WalArchive:
    """Where a cluster archives.

    Attributes:
        at: The setting that would move it.
        place: As it is written, with any variables. Two clusters collide if this is equal.
        parts: The settings that make up the place, each with its resource.
        is_certain: False if a Secret may choose another place.
    """

    at: FileSetting
    place: tuple[str, ...]
    parts: Sequence[tuple[ResourceValues, Path]]
    is_certain: bool = True

    def require_known(self) -> None:
        """Raise UnknownValueError unless the place is final."""
        for values, path in self.parts:
            values.at(*path)


@dataclass(eq=False)
class OperatedCluster(ABC):
    """A cluster in the user's manifests. Its properties raise UnknownValueError and WrongTypeError.

    Attributes:
        values: Its own resource.
        resources: All resources of the operators in the user's files.
        sources: The text of each file with such a resource.
        unread_text: The documents of this operator that could not be parsed, such as templates.
        is_alone: Whether the user passed only files, so that related resources may be in others.
        others: The other clusters in the files.
        rto_s: The longest downtime that the user accepts, if stated.
    """

    OPERATOR: ClassVar[str]
    LIVE_RESOURCES: ClassVar[str]
    """What ``kubectl get`` must list for a review of the running cluster."""
    PARAMETERS: ClassVar[Sequence[Path]]
    """The sections with PostgreSQL's parameters. The first that has one counts."""
    KEY_SECTIONS: ClassVar[Mapping[str, Path]]
    """The section of each key that makes replication synchronous."""
    ADVICE: ClassVar[Mapping[str, str]]
    """Fills the corrections of the rules, in this operator's terms."""

    values: ResourceValues
    resources: Sequence[ResourceValues] = ()
    sources: Mapping[str, Source] = field(default_factory=dict)
    unread_text: str = ""
    is_alone: bool = False
    name: str = ""
    others: Sequence[OperatedCluster] = ()
    rto_s: float | None = None

    @staticmethod
    @abstractmethod
    def is_complete(data: Mapping[str, JsonValue]) -> bool:
        """Return whether a spec has what the operator requires, unlike a patch."""

    @property
    @abstractmethod
    def related(self) -> Sequence[ResourceValues]:
        """The other resources that belong to it."""

    @property
    @abstractmethod
    def instances(self) -> StatedNumber:
        """The number of PostgreSQL servers."""

    @property
    @abstractmethod
    def is_replica(self) -> bool:
        """Whether it follows another cluster, and so has no commits of its own."""

    @property
    @abstractmethod
    def synchronous(self) -> SynchronousCommits:
        """Its synchronous replication. The count is 0 without any."""

    @property
    @abstractmethod
    def spread(self) -> PodSpread:
        """What keeps its servers apart."""

    @property
    @abstractmethod
    def missing_budget(self) -> FileSetting | None:
        """The setting because of which the operator lets drains evict all servers at once, if any."""

    @property
    @abstractmethod
    def blocking_budget(self) -> FileSetting | None:
        """The setting because of which the operator lets no drain evict a server, if any."""

    @abstractmethod
    def poolers(self) -> Iterator[StatedNumber]:
        """Yield the number of pods of each pooler for writes."""

    @property
    @abstractmethod
    def failover_wait(self) -> FailoverWait:
        """The wait before a failover."""

    @property
    @abstractmethod
    def stalled_primary_wait(self) -> StatedNumber | None:
        """For how many seconds a primary that is slow to stop or to recover is waited for, if a manifest can say."""

    @property
    @abstractmethod
    def uses_slots(self) -> bool:
        """Whether its standbys have replication slots."""

    @abstractmethod
    def wal_volumes(self) -> Iterator[StatedNumber]:
        """Yield the bytes of each kind of volume that holds WAL."""

    @property
    @abstractmethod
    def missing_backup(self) -> FileSetting | None:
        """The place at which a backup would be configured, if it has none."""

    @property
    @abstractmethod
    def unscheduled_archive(self) -> FileSetting | None:
        """The setting of its WAL archive, if nothing schedules base backups."""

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
        """The archives that the files show. It raises nothing."""
        found = []
        with suppress(UnknownValueError, WrongTypeError):
            for archive in self._archives():
                found.append(archive)
        return found

    @property
    def files(self) -> list[str]:
        """The files of its resources."""
        return sorted({values.resource.file for values in (self.values, *self.related)})

    @property
    def has_standbys(self) -> bool:
        """Whether it has more than one server."""
        return self.instances.value > 1

    def parameter(self, name: str) -> FileSetting:
        """Return a parameter of PostgreSQL."""
        found = [self.values.at(*section, name) for section in self.PARAMETERS]
        return next(filter(None, found), found[-1])

    @property
    def server_parameters(self) -> ServerParameters:
        """The parameters that are known, for the rules about any PostgreSQL server. It raises nothing."""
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

    def beside(self, kind: str) -> list[ResourceValues]:
        """Return the resources of a kind that may be in its namespace."""
        namespace = self.values.resource.namespace
        return [
            values
            for values in self.resources
            if values.resource.kind == kind
            and (not namespace or values.resource.namespace in ("", namespace))
        ]

    def closest(self, candidates: Sequence[ResourceValues]) -> ResourceValues | None:
        """Return the resource whose file is closest to its own, or None if there is not exactly one."""
        best = max(map(self.closeness, candidates), default=0)
        found = [values for values in candidates if self.closeness(values) == best]
        return found[0] if len(found) == 1 else None

    def closeness(self, values: ResourceValues) -> int:
        """Return how many leading parts another resource's path shares with its own."""
        own, other = (resource.resource.file.split("/") for resource in (self.values, values))
        pairs = enumerate(zip(own, other, strict=False))
        return next((index for index, (first, second) in pairs if first != second), len(own))
