"""Samples one PostgreSQL server repeatedly, for the exporter and the live page.

A timeout has the meaning that ``lab/interfaces/patience.py`` gives it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import OutlastError
from outlast._internal.lab.interfaces.patience import SILENCE_S
from outlast._internal.monitoring.exporter.sample import QUERY, NodeSample, sample_of
from outlast._internal.monitoring.exporter.sql_probe import KeptConnection
from outlast._internal.monitoring.exporter.state import NodeSamples
from outlast._internal.postgres.servers.restricted_functions import allowed_rows
from outlast._internal.postgres.servers.views import Connection
from outlast._internal.postgres.servers.writable import WriteWatch

LATE_S: Final = 1.0
"""How long a probe may take before the previous sample no longer counts as the server's state."""

PROBE_TIMEOUT_S: Final = 60.0
"""The timeout for the connection and its statements. It is longer than any limit on silence, which ends a probe."""

WHY_CHARS_MAX: Final = 160


class NodeWatch:
    """Keeps ``node`` up to date.

    Args:
        client_user: The clients' role, for which the server must be writable.
        on_change: Called after each probe, and every ``LATE_S`` while an answer is overdue.
        silence_limit_s: Returns how long the server may be silent before it counts as unreachable.
    """

    def __init__(
        self,
        node: NodeSamples,
        connection: KeptConnection,
        client_user: str,
        on_change: Callable[[], None],
        silence_limit_s: Callable[[], float] = lambda: SILENCE_S,
    ) -> None:
        self._node = node
        self._connection = connection
        self._writes = WriteWatch(client_user)
        self._on_change = on_change
        self._silence_limit_s = silence_limit_s

    async def run(self, pause: Callable[[], Awaitable[None]]) -> None:
        """Probe the server until cancelled, and await ``pause`` between probes."""
        try:
            while True:
                await self._probe()
                self._on_change()
                await pause()
        finally:
            self._connection.close()

    async def _probe(self) -> None:
        node = self._node
        start_ns = now_ns()
        try:
            node.sample, node.write_obstacle = await self._answer()
        except (psycopg.Error, OSError, OutlastError) as error:
            if node.sample is not None and not node.why:
                node.downs += 1
            node.is_up = False
            node.has_timed_out = isinstance(error, TimeoutError)
            node.why = (str(error).strip() or "timed out").splitlines()[0][:WHY_CHARS_MAX]
        else:
            node.sampled_ns = now_ns()
            node.is_up = True
            node.has_timed_out = False
            node.why = ""
        node.is_late = False
        node.took_s = seconds_between(start_ns, now_ns())

    async def _answer(self) -> tuple[NodeSample, str]:
        """Wait for a sample. The silence is counted in steps, so that a stall of this process is only one step."""
        answer = asyncio.create_task(self._connection.ask(self._read, PROBE_TIMEOUT_S))
        silent_s = 0.0
        try:
            while True:
                await asyncio.wait({answer}, timeout=LATE_S)
                if answer.done():
                    return answer.result()
                silent_s += LATE_S
                if silent_s >= self._silence_limit_s():
                    raise TimeoutError(f"no answer within {silent_s:g} s")
                self._node.is_up = False
                self._node.is_late = not self._node.why  # An unreachable server stays so until it answers.
                self._on_change()
        finally:
            answer.cancel()
            await asyncio.gather(answer, return_exceptions=True)

    async def _read(self, connection: Connection) -> tuple[NodeSample, str]:
        (row,) = await allowed_rows(connection, QUERY)
        sample = sample_of(row)
        return sample, "" if sample.in_recovery else await self._writes.sample(connection)
