"""Lets probes that follow each other share their connections.

An open connection hides a server that refuses new ones. So they are kept only inside ``keeping_probes``, which must
not surround the decision that a cluster has recovered.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Protocol, TypeVar, cast


class _Closable(Protocol):
    async def close(self) -> None: ...


C = TypeVar("C", bound=_Closable)
T = TypeVar("T")


@dataclass(slots=True)
class _Pool:
    """is_open: false after the block, which the tasks that it has started may outlive."""

    is_open: bool
    idle: dict[Hashable, _Closable] = field(default_factory=dict)


_POOL: ContextVar[_Pool] = ContextVar("kept_probes")


@contextlib.asynccontextmanager
async def keeping_probes() -> AsyncIterator[None]:
    """Keep one connection to each probed server until the block ends."""
    pool = _Pool(is_open=True)
    token = _POOL.set(pool)
    try:
        yield
    finally:
        _POOL.reset(token)
        pool.is_open = False
        while pool.idle:
            await pool.idle.popitem()[1].close()


async def probe(
    server: Hashable,
    connect: Callable[[], Awaitable[C]],
    ask: Callable[[C], Awaitable[T]],
    lost: type[Exception],
) -> T:
    """Ask a server. If a kept connection raises ``lost``, the server may have restarted, so a new one is tried."""
    pool = _POOL.get(_Pool(is_open=False))

    async def over(connection: C) -> T:
        is_kept = False
        try:
            answer = await ask(connection)
            is_kept = pool.is_open and pool.idle.setdefault(server, connection) is connection
            return answer
        finally:
            if not is_kept:
                await connection.close()

    if server in pool.idle:
        with contextlib.suppress(lost):
            return await over(cast("C", pool.idle.pop(server)))
    return await over(await connect())
