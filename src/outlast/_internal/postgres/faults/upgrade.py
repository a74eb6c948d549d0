"""Cluster upgrades, which a drill schedules and checks like faults. See docs/guides/scenarios.md."""

from __future__ import annotations

import asyncio
import random
from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Mechanism, Param, flag, number
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.clusters.lookup import write_spec
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.faults.sql_fault import one_row
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.upgradable import Upgradable
from outlast._internal.results.history.features import FeatureKind

UNFINISHED: Final = "upgrading"
"""The name of a marker file that exists in the lab's directory while an upgrade may have nodes stopped."""
CLONE_TIMEOUT_S: Final = 900.0


class Upgrade(Fault):
    """The base class of upgrades.

    The cluster starts on old binaries, which its ``bin`` or ``version`` setting selects. An upgrade moves it to
    binaries that are installed on this machine.
    """

    mechanism = Mechanism.UPGRADE
    lasts = False
    scope = Scope.PRIMARY

    @abstractmethod
    def refusal(self, spec: ClusterSpec) -> str | None:
        """Return why a cluster cannot be upgraded in this way, or None. Raises UnavailableError."""

    @abstractmethod
    def outcome(self, spec: ClusterSpec, params: Mapping[str, JSON]) -> ClusterSpec:
        """Return the cluster's spec as it will be after the upgrade. Raises ConfigError."""

    @abstractmethod
    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Perform the upgrade, which may leave nodes stopped. Raises ClusterError."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why this cluster cannot be upgraded, such as a lack of a version to upgrade to, or None."""
        if not isinstance(cluster, Upgradable):
            return (
                f"cannot upgrade this {cluster.spec.system} cluster: upgrades require Patroni without a standby "
                "cluster"
            )
        try:
            return self.refusal(cluster.spec)
        except UnavailableError as error:
            return error.message

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the primary's current versions and its start time."""
        wanted = postgres_of(self.outcome(cluster.spec, params)).version
        view = await cluster.view()
        if view.primary is None or not view.ready:
            raise HostError(f"cannot upgrade an unhealthy cluster: {view.missing}")
        programs, since = await _running(cluster, view.primary)
        return Injection(self.name, (view.primary,), params, {"from": programs, "since": since, "to": wanted})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Perform the upgrade, and wait until a primary accepts writes."""
        (cluster.lab.folder / UNFINISHED).touch()
        await self.carry_out(cluster, injection.targets[0], injection.params)
        await self.heal(cluster, injection)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the former primary has restarted and reports the expected version."""
        node, noted = injection.targets[0], injection.details
        programs, since = await _running(cluster, node)
        bit = since != noted["since"] and noted["to"] in programs.split()
        return Effect(
            bit, f"{node} previously ran {noted['from']}, and has been running {programs} since {since}"
        )

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Start the nodes that an unfinished upgrade left stopped. A completed upgrade is not undone."""
        if (cluster.lab.folder / UNFINISHED).exists():
            await _upgradable(cluster).resume_upgrade(injection.targets[0])
            (cluster.lab.folder / UNFINISHED).unlink()


class MinorUpgrade(Upgrade):
    """A rolling upgrade, during which the old and the new version run side by side."""

    name = "minor_upgrade"
    about = (
        "perform a rolling upgrade of Patroni and PostgreSQL from the --bin versions to the installed ones"
    )

    def refusal(self, spec: ClusterSpec) -> str | None:
        """Return None if ``bin`` selects an old build of PostgreSQL or Patroni, or else the reason to refuse.

        Raises UnavailableError if this machine has no installation of the same PostgreSQL major version to upgrade
        to.
        """
        after = self.outcome(spec, {})
        postgres_of(after)
        return (
            None
            if after.bin != spec.bin
            else "specify the old version with --bin postgres=DIR or --bin patroni=PATH"
        )

    def outcome(self, spec: ClusterSpec, params: Mapping[str, JSON]) -> ClusterSpec:
        """Return the spec changed to use this machine's Patroni, and its PostgreSQL of the same major version."""
        return _installed(spec, postgres_of(spec).major, "postgres", "patroni")

    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Restart the nodes one at a time with the new binaries."""
        _commit(cluster, self.outcome(cluster.spec, params))
        await _upgradable(cluster).restart_in_turn(primary)


class MajorUpgrade(Upgrade):
    """An upgrade with pg_upgrade.

    pg_upgrade copies the data, so the upgrade can be rolled back until the new version accepts writes.
    """

    name = "major_upgrade"
    destroyed_features = (FeatureKind.LOGICAL_SLOT,)
    about = "upgrade to the newest PostgreSQL with pg_upgrade, then rebuild the standbys"
    params: tuple[Param, ...] = (
        Param("roll_back", False, "", "roll back to the old data directory after pg_upgrade"),
    )

    def refusal(self, spec: ClusterSpec) -> str | None:
        """Return a reason to refuse with ``backup=on``, or if this machine's default major version is not newer."""
        if spec.backup:
            return "the WAL archive would reject WAL from the new version; use --set backup=off"
        major = postgres_of(spec).major
        newer = postgres_of(_installed(spec, None, "postgres")).major > major
        return (
            None
            if newer
            else f"no PostgreSQL version newer than {major} is installed; start from an older one with --set version=N"
        )

    def outcome(self, spec: ClusterSpec, params: Mapping[str, JSON]) -> ClusterSpec:
        """Return the spec changed to use this machine's default PostgreSQL, or unchanged if ``roll_back`` is set."""
        return spec if flag(params, "roll_back") else _installed(spec, None, "postgres")

    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Run pg_upgrade on the primary's data, and only then record which version to start."""
        await _upgradable(cluster).convert(primary, postgres_of(_installed(cluster.spec, None, "postgres")))
        _commit(cluster, self.outcome(cluster.spec, params))


class LogicalUpgrade(MajorUpgrade):
    """An upgrade by logical replication.

    After the switch, the old primary replicates from the new one for a trial period. A rollback therefore keeps the
    writes that the new version accepted.
    """

    name = "logical_upgrade"
    about = "upgrade to the newest PostgreSQL with logical replication, then rebuild the other nodes"
    params = (
        Param(
            "trial_s",
            5,
            "s",
            "how long the new version accepts writes while the old version replicates from it",
        ),
        Param("roll_back", False, "", "switch back to the old version after the trial period"),
    )

    def refusal(self, spec: ClusterSpec) -> str | None:
        """Return a reason to refuse if the cluster lacks logical decoding, or a spare standby to rebuild.

        The conditions of a major upgrade apply too.
        """
        if POSTGRESQL.of(spec).parameters.get("wal_level") != "logical":
            return "logical decoding is required; use --set postgresql.parameters.wal_level=logical"
        if len(spec.nodes) < (3 if spec.sync == "strict" else 2):
            return "this upgrade requires a spare standby that commits do not depend on; use --set nodes=3"
        return super().refusal(spec)

    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Switch to the new version, run it for the trial period, and switch back if ``roll_back`` is set."""
        able, old, new = _upgradable(cluster), cluster.spec, _installed(cluster.spec, None, "postgres")
        subscriber = await able.make_subscriber(primary, postgres_of(new))
        await able.switch_to_subscriber(primary, subscriber, postgres_of(new), lambda: _commit(cluster, new))
        await asyncio.sleep(number(params, "trial_s"))
        if flag(params, "roll_back"):
            await able.switch_to_subscriber(
                subscriber, primary, postgres_of(old), lambda: _commit(cluster, old)
            )

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Perform the upgrade, and wait until all nodes are healthy on the same version."""
        await super().act(cluster, injection)
        await wait_until_ready(cluster, CLONE_TIMEOUT_S)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject an invalid ``trial_s``."""
        super().check_params(params)
        number(params, "trial_s")


def _upgradable(cluster: Cluster) -> Upgradable:
    assert isinstance(cluster, Upgradable)
    return cluster


def _installed(spec: ClusterSpec, version: int | None, *programs: str) -> ClusterSpec:
    return replace(
        spec, version=version, bin={name: spec.bin[name] for name in spec.bin if name not in programs}
    )


def _commit(cluster: Cluster, spec: ClusterSpec) -> None:
    write_spec(cluster.lab.folder, spec)
    cluster.spec = spec


async def _running(cluster: Cluster, node: str) -> tuple[str, str]:
    """Return the versions that a node's server and its manager report, and when the server started."""
    version, since = await one_row(cluster, node, "SELECT version(), pg_postmaster_start_time()::text")
    return f"PostgreSQL {version.split()[1]} under {await _upgradable(cluster).manager_version(node)}", since


FAULTS: Final[tuple[Fault, ...]] = (MinorUpgrade(), MajorUpgrade(), LogicalUpgrade())
