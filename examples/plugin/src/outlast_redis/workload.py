"""Clients push unique numbers onto one Redis list, which is read back at the end."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from random import Random
from typing import Any

import numpy as np
from redis import ResponseError

from outlast.sdk import (
    ClientFactory,
    ClusterSpec,
    Contents,
    Invocation,
    Options,
    Outcome,
    Parameter,
    Reply,
    RoutedWorkload,
    UnavailableError,
    WorkerConfig,
    addresses_of,
    numbered_invocations,
)
from outlast_redis.connection import (
    REDIS_PORT,
    SENTINEL_PORT,
    USER,
    as_os_error,
    client,
    connected,
    group_state,
)


class ListWorkload(RoutedWorkload):
    """RPUSH of unique numbers, each optionally followed by WAIT."""

    name = "redis-list"
    route = "redis-primary"
    checkers = ("lost_writes", "outage")
    has_uniform_ops = True
    is_read_back = True
    parameters = (
        Parameter("wait_replicas", "int", 0, "number of replicas that must confirm each write", minimum=0),
        Parameter(
            "wait_timeout", "duration", "1s", "how long to wait for the replicas", minimum=0.001, maximum=4
        ),
    )

    def check_system(self, spec: ClusterSpec, params: Mapping[str, Any]) -> None:
        """Refuse to wait for more replicas than there are."""
        if params["wait_replicas"] >= len(spec.nodes):
            raise UnavailableError(f"wait_replicas must be less than the number of nodes ({len(spec.nodes)})")

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Use each number once, so that the final read shows which writes survived."""
        return numbered_invocations(process)


class ListClient:
    """One connection to the primary, or to the node that the client is pinned to."""

    def __init__(self, config: WorkerConfig, number: int) -> None:
        self._config = config
        self._password = config.password(USER)
        self._node = ""
        self._redis = client("", REDIS_PORT, self._password, None)

    async def connect(self) -> None:
        """Connect. The worker applies a timeout to every call, so the connection does not need one."""
        config = self._config
        host = addresses_of(config.dsn)[0][0] if config.pinned else await find_primary(config)
        self._node, self._redis = config.nodes[host], client(host, REDIS_PORT, self._password, None)
        with as_os_error():
            await self._redis.ping()

    async def call(self, call: Invocation) -> Reply:
        """Send one write. It is FAIL only if Redis refused it, and unknown (INFO) if it may have happened."""
        wanted, timeout_s = self._config.params["wait_replicas"], self._config.params["wait_timeout"]
        with as_os_error():
            try:
                await self._redis.rpush(self._config.target, call.value)
            except ResponseError as error:
                return Reply(Outcome.FAIL, node=self._node, error=str(error), keep=False)
            if wanted and await self._redis.wait(wanted, round(timeout_s * 1000)) < wanted:
                return Reply(Outcome.INFO, node=self._node, error="too few replicas confirmed the write")
        return Reply(Outcome.OK, node=self._node)

    async def close(self) -> None:
        """Drop the connection."""
        with suppress(OSError), as_os_error():
            await self._redis.aclose()


async def find_primary(config: WorkerConfig) -> str:
    """Return the primary's address, from the first Sentinel that answers."""
    for host, _port in addresses_of(config.dsn):
        with suppress(OSError):
            async with connected(host, SENTINEL_PORT, config.password(USER), 0.5) as sentinel:
                return str((await group_state(sentinel))["ip"])
    raise ConnectionError("no Sentinel is reachable")


async def read_list(config: WorkerConfig) -> Contents:
    """Return the numbers that survived."""
    async with connected(await find_primary(config), REDIS_PORT, config.password(USER), 30) as redis:
        values = await redis.lrange(config.target, 0, -1)
    return {config.workload: np.sort(np.array(values, dtype=np.int64))}


CLIENT = ClientFactory(ListClient, read_list)
