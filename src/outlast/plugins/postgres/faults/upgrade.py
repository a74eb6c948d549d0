"""An operator upgrades the cluster, timed and judged like a fault. See docs/guides/scenarios.md."""

from __future__ import annotations

import asyncio
import random
from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast.clusters.lookup import write_spec
from outlast.config import ClusterSpec
from outlast.errors import HostError, UnavailableError
from outlast.faults.base import Effect, Fault, Injection, Mechanism, Param, flag, number
from outlast.faults.scope import Scope
from outlast.history.history import JSON
from outlast.plugins.postgres.builds.chosen import postgres_of
from outlast.plugins.postgres.faults.sql_fault import one_row
from outlast.plugins.postgres.section import POSTGRESQL
from outlast.plugins.postgres.servers.upgradable import Upgradable
from outlast.systems.base import Cluster
from outlast.systems.wait import wait_until_ready

UNFINISHED: Final = "upgrading"
"""In the lab's folder while nodes may be stopped for an upgrade."""
CLONE_TIMEOUT_S: Final = 900.0


class Upgrade(Fault):
    """Leads from the builds that ``bin`` names, if any, to the installed programs."""

    mechanism = Mechanism.UPGRADE
    lasts = False
    scope = Scope.PRIMARY

    @abstractmethod
    def refusal(self, spec: ClusterSpec) -> str | None:
        """Return why a cluster has nothing to upgrade to, None when it has. Raises UnavailableError."""

    @abstractmethod
    def outcome(self, spec: ClusterSpec, params: Mapping[str, JSON]) -> ClusterSpec:
        """Return the cluster as it is to be afterwards. Raises ConfigError."""

    @abstractmethod
    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Upgrade; nodes may be left stopped. Raises ClusterError."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Needs a cluster that can be upgraded, and other programs."""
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
        """Note what the primary runs, and since when."""
        wanted = postgres_of(self.outcome(cluster.spec, params)).version
        view = await cluster.view()
        if view.primary is None or not view.ready:
            raise HostError(f"cannot upgrade an unhealthy cluster: {view.missing}")
        programs, since = await _running(cluster, view.primary)
        return Injection(self.name, (view.primary,), params, {"from": programs, "since": since, "to": wanted})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Upgrade, and return once a primary takes writes."""
        (cluster.lab.folder / UNFINISHED).touch()
        await self.carry_out(cluster, injection.targets[0], injection.params)
        await self.heal(cluster, injection)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """The node that was primary has started anew, and says that it has the expected version."""
        node, noted = injection.targets[0], injection.details
        programs, since = await _running(cluster, node)
        bit = since != noted["since"] and noted["to"] in programs.split()
        return Effect(
            bit, f"{node} previously ran {noted['from']}, and has been running {programs} since {since}"
        )

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Start what an upgrade has stopped. One that is complete stays."""
        if (cluster.lab.folder / UNFINISHED).exists():
            await _upgradable(cluster).resume_upgrade(injection.targets[0])
            (cluster.lab.folder / UNFINISHED).unlink()


class MinorUpgrade(Upgrade):
    """The old and the new version run side by side meanwhile."""

    name = "minor_upgrade"
    about = (
        "perform a rolling upgrade of Patroni and PostgreSQL from the --bin versions to the installed ones"
    )

    def refusal(self, spec: ClusterSpec) -> str | None:
        """Needs a build to start from, and its major version installed."""
        after = self.outcome(spec, {})
        postgres_of(after)
        return (
            None
            if after.bin != spec.bin
            else "specify the old version with --bin postgres=DIR or --bin patroni=PATH"
        )

    def outcome(self, spec: ClusterSpec, params: Mapping[str, JSON]) -> ClusterSpec:
        """Keep the major version."""
        return _installed(spec, postgres_of(spec).major, "postgres", "patroni")

    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Restart node by node."""
        _commit(cluster, self.outcome(cluster.spec, params))
        await _upgradable(cluster).restart_in_turn(primary)


class MajorUpgrade(Upgrade):
    """pg_upgrade copies the data, so there is a way back until the new version takes writes."""

    name = "major_upgrade"
    about = "upgrade to the newest PostgreSQL with pg_upgrade, then rebuild the standbys"
    params: tuple[Param, ...] = (
        Param("roll_back", False, "", "roll back to the old data directory after pg_upgrade"),
    )

    def refusal(self, spec: ClusterSpec) -> str | None:
        """Needs a newer version."""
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
        """Take the newest version, unless it is rolled back."""
        return spec if flag(params, "roll_back") else _installed(spec, None, "postgres")

    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Convert the primary's data, and only then decide."""
        await _upgradable(cluster).convert(primary, postgres_of(_installed(cluster.spec, None, "postgres")))
        _commit(cluster, self.outcome(cluster.spec, params))


class LogicalUpgrade(MajorUpgrade):
    """The old primary follows the new one during a trial, so the way back loses nothing either."""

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
        """Needs logical decoding, and a standby to rebuild."""
        if POSTGRESQL.of(spec).parameters.get("wal_level") != "logical":
            return "logical decoding is required; use --set postgresql.parameters.wal_level=logical"
        if len(spec.nodes) < (3 if spec.sync == "strict" else 2):
            return "this upgrade requires a spare standby that commits do not depend on; use --set nodes=3"
        return super().refusal(spec)

    async def carry_out(self, cluster: Cluster, primary: str, params: Mapping[str, JSON]) -> None:
        """Switch, try the new version, and perhaps switch back."""
        able, old, new = _upgradable(cluster), cluster.spec, _installed(cluster.spec, None, "postgres")
        subscriber = await able.make_subscriber(primary, postgres_of(new))
        await able.switch_to_subscriber(primary, subscriber, postgres_of(new), lambda: _commit(cluster, new))
        await asyncio.sleep(number(params, "trial_s"))
        if flag(params, "roll_back"):
            await able.switch_to_subscriber(
                subscriber, primary, postgres_of(old), lambda: _commit(cluster, old)
            )

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Upgrade, and return once all nodes run the same version."""
        await super().act(cluster, injection)
        await wait_until_ready(cluster, CLONE_TIMEOUT_S)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Refuse a negative trial."""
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
