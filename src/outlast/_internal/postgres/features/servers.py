"""Probes whether synchronous replication, WAL archiving, logical slots and read ports work in a PostgreSQL cluster.

This implements the ``ShowsFeatures`` protocol.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import replace
from typing import cast

import psycopg

from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary
from outlast._internal.postgres.features import archiving, read_ports, replication
from outlast._internal.postgres.features.primary import TIMEOUT_S, PrimarySession
from outlast._internal.postgres.servers.probed import ProbedServers
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.history.features import FeatureKind, FeatureState


class FeaturedServers(ProbedServers):
    """PostgreSQL servers whose replication, archiving, slots and read ports can be probed.

    The probes change nothing on the servers, unless a subclass sets ``_may_switch_wal``.
    """

    features_wait_s = 20.0
    _may_switch_wal = False
    failback_s = 0.0
    """How many seconds the user's proxy or virtual IP may take to move clients to a host that has just started."""

    def _read_ports(self) -> Mapping[str, read_ports.ReadPort]:
        """Return each proxy's port for reads, by name."""
        return {}

    async def _managed_slots(self) -> Collection[str]:
        """Return the logical slots that the manager maintains, after giving it time to copy them to the standbys."""
        return ()

    async def feature_states(self) -> Sequence[FeatureState]:
        """Return the state of each configured feature, such as WAL archiving or a read port. Raises ClusterError."""
        managed = await self._managed_slots()
        async with self._primary_session() as primary:
            states = [
                await replication.synchronous_if_configured(primary),
                await archiving.before_faults(primary),
                *await replication.logical_slots(primary, managed),
                *await read_ports.before_faults(self._read_ports(), primary, self.failback_s),
            ]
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
        ports, spec = self._read_ports(), cast("Cluster", self).spec
        states = []
        for state in wanted:
            port = ports.get(state.name)
            if port and port.can_serve_without(affected, spec):
                error = await port.read()
                states.append(replace(state, level=0, detail=error) if error else state)
        return states

    async def _feature_again(self, old: FeatureState, primary: PrimarySession, since_ns: int) -> FeatureState:
        if old.kind is FeatureKind.SYNCHRONOUS:
            return await replication.synchronous(primary)
        if old.kind is FeatureKind.ARCHIVING:
            return await archiving.after_recovery(primary, since_ns, old.node)
        if old.kind is FeatureKind.LOGICAL_SLOT:
            return await replication.logical_slot_again(primary, old)
        return await read_ports.state_of(old.name, self._read_ports().get(old.name), primary)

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
