"""aiokafka with its default settings: produce|consume|transact|read-committed BOOTSTRAP TOPIC [GROUP]."""

import asyncio
import signal
import sys
from collections.abc import Callable, Coroutine
from functools import partial

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition


async def consume(bootstrap: str, topic: str, group: str, **settings: str) -> None:
    """Print the messages until SIGTERM."""
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    async with AIOKafkaConsumer(
        topic, bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest", **settings
    ) as consumer:
        while not stop.is_set():
            for messages in (await consumer.getmany(timeout_ms=200)).values():
                for message in messages:
                    print(message.value.decode(), flush=True)
        await consumer.commit()  # else it never stops when its coordinator died a moment ago


async def produce(bootstrap: str, topic: str) -> None:
    """Send each line of stdin."""
    async with AIOKafkaProducer(bootstrap_servers=bootstrap) as producer:
        while line := await asyncio.to_thread(sys.stdin.readline):
            await producer.send(topic, line.strip().encode())


async def transact(bootstrap: str, topic: str, group: str) -> None:
    """Abort a transaction and commit the next."""
    async with AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=topic) as producer:
        for value, end in (
            (b"aborted", producer.abort_transaction),
            (b"committed", producer.commit_transaction),
        ):
            await producer.begin_transaction()
            await producer.send_and_wait(topic, value, partition=0)
            await producer.send_offsets_to_transaction({TopicPartition(topic, 0): 1}, f"of-{group}")
            await end()


PROGRAMS: dict[str, Callable[..., Coroutine[None, None, None]]] = {
    "consume": consume,
    "read-committed": partial(consume, isolation_level="read_committed"),
    "produce": produce,
    "transact": transact,
}
asyncio.run(PROGRAMS[sys.argv[1]](*sys.argv[2:]))
