"""Fault: promotes a standby directly. There are two primaries until the cluster manager notices."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, of_target
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.faults.sql_fault import SqlError, SqlFault, one_row, rows
from outlast._internal.postgres.servers.views import IS_STANDBY
from outlast._internal.results.history.history import Ending


class PromoteBehindManager(SqlFault):
    """Promotes a standby with pg_promote().

    The fault has taken effect when the node has a new timeline history file, even if the manager has already
    demoted the node.
    """

    name = "promote_behind_manager"
    about = "promote a standby directly, bypassing the cluster manager"
    on = "one-standby"
    lasts = False
    probe_s = 1.0
    scope = Scope.STANDBY

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record each target's timeline history files. Raises HostError if a target is a primary."""
        known: dict[str, JSON] = {}
        for target in targets:
            (standby,) = await one_row(cluster, target, IS_STANDBY)
            if not standby:
                raise HostError(f"{target} is already a primary")
            known[target] = list(await _timelines(cluster, target))
        return Injection(self.name, targets, params, {"timelines": known})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Request the promotion without waiting for it."""
        for target in injection.targets:
            await rows(cluster, target, "SELECT pg_promote(false)")

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        evidence = []
        for target in injection.targets:
            known = of_target(injection, "timelines", target)
            known_names = known if isinstance(known, list) else []
            try:
                new = [name for name in await _timelines(cluster, target) if name not in known_names]
            except SqlError as error:  # The manager may already be restarting the node.
                return Effect(False, error.message)
            if not new:
                return Effect(False, f"{target} was not promoted")
            evidence.append(f"{target} switched to timeline {int(new[-1][:8], 16)}")
        return Effect(True, "; ".join(evidence))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the manager has made the node a standby again."""
        (target,) = injection.targets
        (standby,) = await one_row(cluster, target, IS_STANDBY)
        return End(Ending.RECOVERED, f"{target} is a standby again") if standby else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Make sure that the node is running. Demoting it is the manager's job."""
        await bring_back(cluster, injection.targets)


async def _timelines(cluster: Cluster, node: str) -> list[str]:
    query = "SELECT name FROM pg_ls_waldir() WHERE name LIKE '%.history' ORDER BY name"
    return [name for (name,) in await rows(cluster, node, query)]


FAULTS: Final[tuple[Fault, ...]] = (PromoteBehindManager(),)
