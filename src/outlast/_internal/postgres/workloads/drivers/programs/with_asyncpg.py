"""A test client that inserts orders (two rows in one transaction) through asyncpg's pool. Hosts come from PGHOST."""

import asyncio
import itertools
import os

import asyncpg
from clients import BEHIND_POOLER, CLIENTS, HARDENED, SQL, serve

SERVERS = list(zip(os.environ["PGHOST"].split(","), itertools.cycle(os.environ["PGPORT"].split(","))))
common = {"min_size": 0, "max_size": CLIENTS, **({"statement_cache_size": 0} if BEHIND_POOLER else {})}


async def insert_items(db: asyncpg.Connection, order: int) -> None:
    """Insert both items of an order."""
    for item in (1, 2):
        await db.execute(SQL.format("$1", "$2"), order, item)


async def documented():
    """Return a function that places an order."""
    # begin documented settings
    pool = await asyncpg.create_pool(target_session_attrs="read-write", **common)

    async def place(order):
        async with pool.acquire() as db, db.transaction():
            await insert_items(db, order)

    # end of settings
    return place


async def hardened():
    """Return a function that inserts an order, with timeouts so that it does not hang on a dead host."""

    # begin hardened settings
    async def connect(*args, **options):
        # asyncpg's timeout covers all hosts together: try them one by one.
        for host, port in SERVERS:
            try:
                return await asyncpg.connect(host=host, port=port, timeout=2, **options)
            except (OSError, asyncpg.PostgresError, asyncpg.TargetServerAttributeNotMatched):
                continue
        raise ConnectionError("no server accepts writes")

    pool = await asyncpg.create_pool(connect=connect, target_session_attrs="read-write", **common)

    async def place(order):
        db = await pool.acquire()
        # Not command_timeout: after it, ROLLBACK waits for the dead host again.
        watchdog = asyncio.get_running_loop().call_later(4, db.terminate)
        try:
            async with db.transaction():
                await insert_items(db, order)
        finally:
            watchdog.cancel()
            await pool.release(db, timeout=2)

    # end of settings
    return place


async def main() -> None:
    """Run the clients in threads, and execute each of their orders on this event loop."""
    place, loop = await (hardened() if HARDENED else documented()), asyncio.get_running_loop()
    await asyncio.to_thread(
        serve, lambda order: asyncio.run_coroutine_threadsafe(place(order), loop).result()
    )


asyncio.run(main())
