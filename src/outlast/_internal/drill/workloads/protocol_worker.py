"""A worker that runs ``ProtocolClient`` instances in asyncio, at a fixed rate or as fast as they get responses.

If no client is free in time to send an operation, that operation is recorded as not sent. After a timeout, an
operation's outcome is unknown and its connection is closed. If no rate is set, each failed connection attempt is
recorded as a failed operation.
"""

from __future__ import annotations

import asyncio
import random
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_until
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import Invocation, Options
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import ProtocolClient, Reply, close_client
from outlast._internal.drill.workloads.protocol_registry import client_for
from outlast._internal.results.history.heartbeat import Heartbeat
from outlast._internal.results.history.op import NEVER, Outcome
from outlast._internal.results.history.recorder import Recorder

STOP_POLL_S: Final = 0.05
_TICK_S: Final = 0.01


class ProtocolWorker:
    """Runs the clients of one ``WorkerConfig``. Raises ConfigError or HistoryError if it cannot start."""

    def __init__(self, config: WorkerConfig) -> None:
        self._config = config
        self._clients: list[ProtocolClient] = [client_for(config, number) for number in range(config.clients)]
        self._recorder = Recorder(
            Path(config.ops_folder) / config.name,
            clients=config.processes,
            first_process=config.first_process,
        )
        self._heartbeat = Heartbeat(config.ops_folder, f"load worker {config.name}")
        self._calls = [self._stream(index) for index in range(config.processes)]
        self._turns: deque[asyncio.Future[int]] = deque()
        self._busy = 0
        self._ready = 0
        self._last_error = "no client is connected"
        self._stopped = False
        self._rng = random.Random(f"{config.seed}/pauses")

    def stop(self) -> None:
        """Stop sending. ``run`` gives the open operations up to ``drain_s`` to end."""
        self._stopped = True

    def run(self) -> None:
        """Run until the configured end or ``stop``. Every operation is recorded before it is sent."""
        try:
            with self._heartbeat.running():
                asyncio.run(self._main())
        finally:
            self._recorder.close()

    def _stream(self, index: int) -> Iterator[Invocation]:
        config = self._config
        process = config.first_process + index
        options = Options(
            config.reads_only, config.params, config.epoch_ns, config.first_process, config.clients
        )
        return WORKLOADS[config.workload].generator(
            process, random.Random(f"{config.seed}/{process}"), options
        )

    async def _main(self) -> None:
        config = self._config
        tasks = [asyncio.create_task(self._client(number)) for number in range(config.clients)]
        if config.rate_per_s is not None:
            tasks.append(asyncio.create_task(self._dispatch(config.rate_per_s)))
        while not self._over():
            self._heartbeat.beat(now_ns())
            for task in tasks:
                if task.done():
                    task.result()  # a client that crashed must not look like one that gets no answer
            await asyncio.sleep(STOP_POLL_S)
        self._stopped = True
        for turn in self._turns:
            turn.cancel()
        deadline = now_ns() + int(config.drain_s * NS_PER_S)
        while self._busy and now_ns() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(_TICK_S)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _over(self) -> bool:
        return self._stopped or bool(self._config.stop_ns and now_ns() >= self._config.stop_ns)

    # The loop that each client runs.

    async def _client(self, number: int) -> None:
        config, client = self._config, self._clients[number]
        pause_s = config.retry_min_s
        # When this client lost its connection. It is reset to NEVER after the client's next operation.
        down_ns = NEVER
        while not self._stopped:
            try:
                async with asyncio.timeout(config.connect_timeout_s):
                    await client.connect()
            except (OSError, TimeoutError) as error:
                await close_client(client)
                self._last_error = str(error) or f"no connection within {config.connect_timeout_s:g} s"
                if config.rate_per_s is None:
                    self._record_not_sent(number, now_ns())
                await asyncio.sleep(pause_s * self._rng.uniform(0.5, 1.0))
                pause_s = min(2 * pause_s, config.retry_max_s)
                continue
            self._ready += 1
            try:
                while (due_ns := await self._my_turn()) is not None:
                    reply = await self._op(number, client, min(now_ns(), max(due_ns, down_ns)))
                    down_ns = NEVER if reply.keep else now_ns() + 1
                    if reply.outcome is Outcome.OK:
                        pause_s = config.retry_min_s
                    if not reply.keep:
                        break
                    if reply.outcome is not Outcome.OK and config.rate_per_s is None:
                        await asyncio.sleep(pause_s)
            finally:
                self._ready -= 1
                await close_client(client)
            await asyncio.sleep(config.retry_min_s * self._rng.uniform(0.5, 1.0))

    async def _my_turn(self) -> int | None:
        """Wait until this client should send its next operation.

        If the operation is late because no client was free, return the time at which it was due. Otherwise return
        NEVER. Return None if the workload has ended.
        """
        if self._config.rate_per_s is None:
            await asyncio.sleep(seconds_until(self._config.start_ns))
        if self._over() or self._config.rate_per_s is None:
            return None if self._over() else NEVER
        turn: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._turns.append(turn)
        try:
            await turn
        except asyncio.CancelledError:
            if turn in self._turns:
                self._turns.remove(turn)
            if not self._over():
                raise
        return None if self._over() else turn.result()

    async def _op(self, number: int, client: ProtocolClient, at_ns: int) -> Reply:
        self._busy += 1
        try:
            call = next(self._calls[number])
            self._invoke(number, call, at_ns)
            reply = Reply(Outcome.INFO, error="still in progress when the workload stopped", keep=False)
            try:
                async with asyncio.timeout(self._config.query_timeout_s):
                    reply = await client.call(call)
            except TimeoutError:
                message = f"no answer within {self._config.query_timeout_s:g} s"
                reply = Reply(Outcome.INFO, error=message, keep=False)
            except (OSError, EOFError) as error:
                message = str(error) or type(error).__name__
                reply = Reply(Outcome.INFO, error=message, keep=False)
            finally:
                self._complete(number, reply)
        finally:
            self._busy -= 1
        return reply

    # Dispatching operations at a fixed rate.

    async def _dispatch(self, rate_per_s: float) -> None:
        """Hand each operation, when it is due, to the client that has been idle longest."""
        config = self._config
        late_max_ns = int(config.late_max_s * NS_PER_S)
        while not self._ready and not self._over():  # noqa: ASYNC110
            await asyncio.sleep(_TICK_S)
        start_ns = max(config.start_ns, now_ns())
        count, waited = 0, -1
        while not self._over():
            due_ns = start_ns + int(count * NS_PER_S / rate_per_s)
            if due_ns > now_ns():
                await asyncio.sleep(min(STOP_POLL_S, seconds_until(due_ns)))
                continue
            if self._turns:
                self._turns.popleft().set_result(due_ns if waited == count else NEVER)
            elif now_ns() - due_ns > late_max_ns:
                if self._busy:
                    self._last_error = "every client is busy"
                self._record_not_sent(config.clients, due_ns)
            else:
                waited = count
                await asyncio.sleep(0.001)
                continue
            count += 1

    # Recording.

    def _invoke(self, index: int, call: Invocation, at_ns: int) -> None:
        f = self._recorder.function(call.txn.f if call.txn is not None else self._config.workload)
        self._recorder.invoke(index, f, call.value, at_ns, call.key)
        if call.txn is not None and call.txn.payload is not None:
            self._recorder.attach(index, call.txn.payload)

    def _complete(self, index: int, reply: Reply) -> None:
        if isinstance(reply.told, str):
            self._recorder.attach(index, reply.told)
        elif reply.told is not None:
            self._recorder.answer(index, reply.told)
        tag = self._recorder.tag(reply.outcome, reply.node, 0, reply.error)
        self._recorder.complete(index, tag, reply.lsn, now_ns())

    def _record_not_sent(self, index: int, at_ns: int) -> None:
        self._invoke(index, next(self._calls[index]), at_ns)
        tag = self._recorder.tag(Outcome.FAIL, error=f"not sent: {self._last_error}")
        self._recorder.complete(index, tag, 0, at_ns + 1)
