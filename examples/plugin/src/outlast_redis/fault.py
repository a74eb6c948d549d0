"""A fault: Redis reaches its memory limit and refuses writes."""

import random
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

from redis import OutOfMemoryError
from redis.asyncio import Redis

from outlast.sdk import (
    JSON,
    Cluster,
    ConfigError,
    Effect,
    Fault,
    HostError,
    Injection,
    Mechanism,
    Param,
    Scope,
    of_target,
)
from outlast_redis.system import RedisCluster


class OutOfMemory(Fault):
    """Lowers ``maxmemory``. Sentinel does not fail over for this, because the server still answers."""

    name = "redis_oom"
    about = "lower maxmemory so that Redis refuses writes"
    mechanism = Mechanism.MANAGER
    params = (Param("limit_bytes", 1, "bytes", "the value to set maxmemory to"),)
    scope = Scope.PRIMARY

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Refuse other systems before a lab starts."""
        return None if isinstance(cluster, RedisCluster) else "it requires a Redis cluster"

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Also refuse 0, which Redis treats as no limit."""
        limit = params["limit_bytes"]
        if type(limit) is not int or limit < 1:
            raise ConfigError(f"limit_bytes must be an integer of at least 1, got {limit!r}")

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the current limits, so that any process can restore them."""
        before: dict[str, JSON] = {}
        for target in targets:
            async with _server(cluster, target) as redis:
                before[target] = (await redis.config_get("maxmemory"))["maxmemory"]
        return Injection(self.name, targets, params, {"before": before})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Lower the limit."""
        for target in injection.targets:
            async with _server(cluster, target) as redis:
                await redis.config_set("maxmemory", str(injection.params["limit_bytes"]))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Try a write. XX makes it change nothing, because the key does not exist."""
        for target in injection.targets:
            async with _server(cluster, target) as redis:
                try:
                    await redis.set("outlast-probe", "", xx=True)
                except OutOfMemoryError:
                    continue
            return Effect(False, f"{target} still accepts writes")
        return Effect(True, f"{', '.join(injection.targets)}: a write was refused with OOM")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Restore the limit, also in the configuration file, to which a failover may have saved it."""
        for target in injection.targets:
            async with _server(cluster, target) as redis:
                await redis.config_set("maxmemory", str(of_target(injection, "before", target)))
                await redis.config_rewrite()


@asynccontextmanager
async def _server(cluster: Cluster, node: str) -> AsyncIterator[Redis]:
    assert isinstance(cluster, RedisCluster)
    try:
        async with cluster.client(node) as redis:
            yield redis
    except OSError as error:
        raise HostError(f"Redis on {node} failed: {error}") from error
