"""Bounded waits, whose error names what was awaited and what was seen last."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Any

from outlast.clock import deadline_ns, now_ns, seconds_between
from outlast.errors import ClusterError, StalledError
from outlast.files import last_lines
from outlast.pace import scaled
from outlast.systems.base import Cluster, HasLogs

POLL_S = 0.05
POLL_SHARE = 0.01
"""A long wait polls less often: it pauses for this share of what it has lasted."""

CANCEL_AGAIN_S = 2.0

Unmet = Callable[[], Awaitable[str]]
"""Returns what a condition still lacks; "" once it is met."""


async def wait_for(unmet: Unmet, timeout_s: float, what: str) -> float:
    """Wait until ``unmet()`` returns "", and return the elapsed seconds.

    The timeout is extended on a slow machine. It raises ClusterError with ``what`` and the last unmet condition.
    """
    start = now_ns()
    bound_s = scaled(timeout_s)
    deadline = deadline_ns(bound_s)
    while last := await unmet():
        if now_ns() > deadline:
            raise StalledError(
                f"timed out after {round(bound_s, 2):g} s waiting for {what}; last seen: {last}"
            )
        await asyncio.sleep(max(POLL_S, POLL_SHARE * seconds_between(start, now_ns())))
    return seconds_between(start, now_ns())


@contextlib.contextmanager
def accepted() -> Iterator[None]:
    """Mark the part of an operation that comes after its last refusal: a failure in it raises StalledError."""
    try:
        yield
    except ClusterError as error:
        raise StalledError(error.message, hint=error.hint) from error


async def wait_for_with_logs(
    unmet: Unmet,
    timeout_s: float,
    what: str,
    cluster: HasLogs,
    suspects: Iterable[str],
) -> None:
    """Wait as wait_for does; the error also has the last log lines of suspects, the nodes that may be at fault."""
    try:
        await wait_for(unmet, timeout_s, what)
    except ClusterError as error:
        logs = "".join(
            f"\n--- {name} on {suspect}\n{last_lines(path)}"
            for suspect in suspects
            for name, path in cluster.log_files(suspect).items()
        )
        raise ClusterError(error.message + logs) from error


async def wait_until_ready(cluster: Cluster, timeout_s: float) -> float:
    """Wait until the cluster is healthy, and return the elapsed seconds. Raises ClusterError at the timeout."""

    async def unmet() -> str:
        return (await cluster.view()).missing

    return await wait_for(unmet, timeout_s, f"cluster {cluster.spec.name} to become healthy")


async def stop_polling(*tasks: asyncio.Task[Any]) -> None:
    """Cancel tasks that poll a cluster, and wait until they have ended. Their results are dropped.

    A client library may swallow a cancellation, as ``asyncio.wait_for`` does in Python 3.11. So it is repeated.
    """
    pending = set(tasks)
    while pending:
        for task in pending:
            task.cancel()
        _, pending = await asyncio.wait(pending, timeout=scaled(CANCEL_AGAIN_S))
    await asyncio.gather(*tasks, return_exceptions=True)
