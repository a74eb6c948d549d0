"""A failure of known rate: one run in five loses an acknowledged write."""

import random
from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Injection
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.postgres.faults.sql_fault import SqlFault


class PlantedLoss(SqlFault):
    """Deletes the first row of the workload ``append``, or does nothing."""

    name = "planted_loss"
    about = "a write is lost in one run of five"
    params = ()
    on = "primary"
    lasts = False

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        return Injection(self.name, targets, params, {"loses": rng.random() < 0.2})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        assert isinstance(cluster, HasServers)
        if injection.details["loses"]:
            async with await cluster.connect(
                injection.targets[0], database=cluster.spec.database
            ) as connection:
                await connection.execute(
                    "DELETE FROM outlast_append WHERE id = (SELECT min(id) FROM outlast_append)"
                )

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        return Effect(True, "the lot was drawn")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        pass


FAULTS = (PlantedLoss(),)
