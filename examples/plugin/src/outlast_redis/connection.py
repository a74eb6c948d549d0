"""Connections to Redis and Sentinel, for probes and for clients."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any, cast

from redis import RedisError
from redis.asyncio import Redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

REDIS_PORT, SENTINEL_PORT = 6379, 26379
USER = "default"
GROUP = "outlast"
"""Sentinel's name for the primary and its replicas."""


def client(host: str, port: int, password: str, timeout_s: float | None) -> Redis:
    """Return a single-connection client. It never retries, because a retry would hide what a drill measures."""
    return Redis(
        host=host,
        port=port,
        password=password,
        socket_timeout=timeout_s,
        socket_connect_timeout=timeout_s,
        retry=Retry(NoBackoff(), 0),
        single_connection_client=True,
        decode_responses=True,
        protocol=2,
    )


@contextmanager
def as_os_error() -> Iterator[None]:
    """Turn the library's errors into OSError, which Outlast treats as an unreachable server."""
    try:
        yield
    except RedisError as error:
        raise ConnectionError(str(error)) from error


@asynccontextmanager
async def connected(host: str, port: int, password: str, timeout_s: float) -> AsyncIterator[Redis]:
    """Yield a client for a few commands. Raises OSError."""
    with as_os_error():
        async with client(host, port, password, timeout_s) as redis:
            yield redis


async def group_state(sentinel: Redis) -> dict[str, Any]:
    """Return what a Sentinel knows about the primary."""
    return cast("dict[str, Any]", await sentinel.sentinel_master(GROUP))
