"""A probe that swallows its cancellation does not hold up the end of a run."""

import asyncio
import contextlib

from outlast._internal.lab.interfaces import wait


async def test_a_task_that_swallows_a_cancellation_is_cancelled_again(monkeypatch):
    monkeypatch.setattr(wait, "CANCEL_AGAIN_S", 0.01)
    began = asyncio.Event()

    async def poll():
        with contextlib.suppress(asyncio.CancelledError):
            began.set()
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    task = asyncio.create_task(poll())
    await began.wait()
    await wait.stop_polling(task)
    assert task.cancelled()
