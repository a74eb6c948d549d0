"""Probes whether synchronous replication, WAL archiving, logical slots and read ports work in a PostgreSQL cluster.

This implements the ``ShowsFeatures`` protocol.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import replace
from typing import cast

import psycopg

from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.postgres.features import archiving, entries, replication
from outlast._internal.postgres.features.primary import TIMEOUT_S, PrimarySession
from outlast._internal.postgres.servers.probed import ProbedServers
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.history.features import SLOT_KINDS, FeatureKind, FeatureState


class FeaturedServers(ProbedServers):
    """PostgreSQL servers whose replication, archiving, slots and read ports can be probed.

    The probes change nothing on the servers, unless a subclass sets ``_may_switch_wal``.
    """

    features_wait_s = 20.0
    _may_switch_wal = False
    failback_s = 0.0
    """How many seconds the user's proxy or virtual IP may take to move clients to a host that has just started."""

    def client_entries(self) -> Mapping[str, ClientEntry]:
        """Return the ports, databases and logins that can be probed, by name."""
        return {}

    async def first_entry_states(self, names: Collection[str]) -> Sequence[FeatureState]:
        """Return the states of these entries, after giving a new lab's proxies time to start. Raises ClusterError."""
        known = self.client_entries()
        return await asyncio.gather(*(entries.before_faults(known[name], self.failback_s) for name in names))

    def _named_slots(self) -> Mapping[str, FeatureKind]:
        """Return the kind of each slot that the user's files require, by the slot's name."""
        return {}

    def _is_archive_named(self) -> bool:
        """Return whether the user's files make any node archive its WAL."""
        return False

    async def _archive_trouble(self, primary: PrimarySession) -> str:
        """Return why the WAL that the primary has archived is of no use to the other nodes, or ""."""
        return ""

    async def _blame_archive(self, broken: FeatureState, primary: str) -> FeatureState:
        """Return the state of an archive that is broken before any fault, with what is known of the cause."""
        return broken

    async def managed_slots(self) -> Collection[str]:
        """Return the logical slots that the manager maintains, after giving it time to copy them to the standbys."""
        return ()

    async def feature_states(self) -> Sequence[FeatureState]:
        """Return the state of each configured feature, such as WAL archiving or a read port. Raises ClusterError."""
        managed = await self.managed_slots()
        ports = [name for name, entry in self.client_entries().items() if entry.kind is FeatureKind.READ_PORT]
        async with self._primary_session() as primary:
            archive = await archiving.before_faults(primary, is_expected=self._is_archive_named())
            if archive and not archive.level:
                archive = await self._blame_archive(archive, primary.name)
            states = [
                await replication.synchronous_if_configured(primary),
                await self._checked_archive(archive, primary) if archive else None,
                *await replication.slots(primary, managed, self._named_slots()),
            ]
        for port in await self.first_entry_states(ports):
            states.append(replace(port, node=primary.name) if port.is_required else port)
        return [state for state in states if state is not None]

    async def recheck_features(self, wanted: Sequence[FeatureState], since_ns: int) -> Sequence[FeatureState]:
        """Probe the features in ``wanted`` again, and return their current states. Raises ClusterError."""
        async with self._primary_session() as primary:
            return [await self._feature_again(state, primary, since_ns) for state in wanted]

    async def features_despite(
        self, wanted: Sequence[FeatureState], affected: Collection[str]
    ) -> Sequence[FeatureState]:
        """Probe the read ports in ``wanted`` that should still work while the members in ``affected`` are down.

        Return their states. Raises ClusterError.
        """
        ports, spec = self.client_entries(), cast("Cluster", self).spec
        states = []
        for state in wanted:
            port = ports.get(state.name)
            if port and port.can_serve_without(affected, spec):
                states.append(await port.probe())
        return states

    async def _feature_again(self, old: FeatureState, primary: PrimarySession, since_ns: int) -> FeatureState:
        if old.kind is FeatureKind.SYNCHRONOUS:
            return await replication.synchronous(primary)
        if old.kind is FeatureKind.ARCHIVING:
            archive = await archiving.after_recovery(primary, since_ns, old.node)
            return await self._checked_archive(archive, primary)
        if old.kind in SLOT_KINDS:
            return await replication.slot_again(primary, old)
        return await entries.after_recovery(old, self.client_entries().get(old.name), primary)

    async def _checked_archive(self, state: FeatureState, primary: PrimarySession) -> FeatureState:
        if state.level and (trouble := await self._archive_trouble(primary)):
            return replace(state, level=0, detail=trouble)
        return state

    @contextlib.asynccontextmanager
    async def _primary_session(self) -> AsyncIterator[PrimarySession]:
        name = await cast("HasPrimary", self).primary()
        if name is None:
            raise ClusterError("no node accepts writes")
        try:
            connection = await self.connect(name, timeout_s=scaled(TIMEOUT_S))
            try:
                yield PrimarySession(
                    name,
                    connection,
                    cast("Cluster", self).spec,
                    await self._client_commit(connection),
                    self._may_switch_wal,
                )
            finally:
                await connection.close()
        except (psycopg.Error, OSError, HostError) as error:
            raise ClusterError(f"{name}: {one_line(error)}") from error
