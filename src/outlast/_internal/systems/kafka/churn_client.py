"""The client of the ``log-churn`` workload. Each operation uses a new producer and a new consumer group."""

from __future__ import annotations

import time
from typing import Final

from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import Reply
from outlast._internal.results.history.op import Outcome
from outlast._internal.systems.kafka import transaction_wire as txn_wire
from outlast._internal.systems.kafka import wire
from outlast._internal.systems.kafka.client import find_leader
from outlast._internal.systems.kafka.group_client import KafkaMember
from outlast._internal.systems.kafka.transaction_client import TRANSACTIONS, KafkaTransactor
from outlast._internal.systems.kafka.transaction_wire import ProducerSession

_ABORTS_EVERY: Final = 4
_ABANDONS_EVERY: Final = 25
"""The client abandons one in this many transactions without ending it, so that the broker must time it out."""
_LEAVES_EVERY: Final = 2
"""One in this many group members leaves cleanly. The others just disconnect, so their sessions must time out."""


class KafkaChurner(KafkaTransactor):
    """Acts as a new client in each operation. An operation is acknowledged only if all its requests succeed."""

    def __init__(self, config: WorkerConfig, number: int) -> None:
        super().__init__(config, number)
        self._count = 0

    async def connect(self) -> None:
        """Create the topic if it does not exist."""
        await find_leader(self._config, 0)

    async def call(self, call: Invocation) -> Reply:
        """Produce a message, optionally run a transaction, and consume, all as a new client. Then disconnect."""
        name = f"{self._topic}-{call.value:x}"
        self._count += 1
        member = KafkaMember(self._config, name)
        try:
            offset = await self._produce(call.value)
            if self._config.params.get("transactions"):
                await self._transact(name, call.value)
            await member.connect()
            member.seek(0, offset)
            reply = await member.call(call)
            if reply.outcome is Outcome.OK and self._count % _LEAVES_EVERY == 0:
                await member.leave()
        except ValueError as trouble:
            raise ConnectionError(str(trouble)) from trouble
        finally:
            member.close()
            self.close()
        return Reply(Outcome.OK if reply.outcome is Outcome.OK else Outcome.INFO, error=reply.error)

    async def _produce(self, number: int) -> int:
        """Send one message as a new idempotent producer, and return its offset."""
        config = self._config
        given = await self._ask(0, txn_wire.INIT_PRODUCER_ID, txn_wire.init_body("", 0), txn_wire.read_init)
        value = str(number).encode().ljust(config.params.get("kib", 0) << 10)
        batch = wire.batch_of([value], time.time_ns() // 1_000_000, (*given, 0), transactional=False)
        body = wire.produce_body(self._topic, 0, batch, int(config.query_timeout_s * 1000))
        return await self._ask(0, wire.PRODUCE, body, wire.read_produced)

    async def _transact(self, name: str, number: int) -> None:
        self._session = ProducerSession(name, -1, -1)
        await self._start_session()
        await self._send(0, [number])
        if self._count % _ABANDONS_EVERY:
            body = txn_wire.end_body(self._session, commit=self._count % _ABORTS_EVERY != 0)
            await self._ask(TRANSACTIONS, txn_wire.END_TXN, body, txn_wire.read_error)
