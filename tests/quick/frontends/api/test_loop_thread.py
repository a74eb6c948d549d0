"""Async work for a synchronous caller: its results, its errors, and Ctrl-C in the middle of it."""

from __future__ import annotations

import asyncio
import signal
import threading
import time
from collections.abc import Callable, Iterator

import pytest
from waiting import for_s, forever, until_async

from outlast._internal.base.errors import ClusterError, HarnessError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.frontends.api.loop_thread import LoopThread


@pytest.fixture
def runner() -> Iterator[LoopThread]:
    made = LoopThread()
    yield made
    made.close()


def interrupt_when(ready: threading.Event) -> None:
    """Send Ctrl-C to this process once ready."""

    def wait() -> None:
        assert ready.wait(scaled(10))
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)

    threading.Thread(target=wait, daemon=True).start()


def test_results_and_exceptions_reach_the_caller(runner: LoopThread) -> None:
    async def works() -> int:
        await asyncio.to_thread(int)
        return 7

    async def fails() -> None:
        raise ClusterError("no primary")

    assert runner.run(works()) == 7
    with pytest.raises(ClusterError, match="no primary"):
        runner.run(fails())


def test_ctrl_c_cancels_the_work_and_waits_for_its_cleanup(runner: LoopThread) -> None:
    ready, cleaned = threading.Event(), threading.Event()

    async def long() -> None:
        try:
            ready.set()
            await forever()
        finally:
            await until_async(for_s(0.2), "a slow clean-up")
            cleaned.set()

    interrupt_when(ready)
    start = time.monotonic()
    with pytest.raises(KeyboardInterrupt):
        runner.run(long())
    assert cleaned.is_set()
    assert time.monotonic() - start < 30


def test_ctrl_c_waits_for_work_that_must_finish(runner: LoopThread) -> None:
    ready, ended = threading.Event(), threading.Event()

    async def takes_down() -> None:
        ready.set()
        await until_async(for_s(0.3), "work that goes on")
        ended.set()

    interrupt_when(ready)
    with pytest.raises(KeyboardInterrupt):
        runner.run(takes_down(), finish=True)
    assert ended.is_set()


def test_the_runner_works_while_the_caller_has_its_own_event_loop(runner: LoopThread) -> None:
    async def inner() -> str:
        return "inside"

    async def outer() -> str:
        return await asyncio.to_thread(lambda: runner.run(inner()))

    assert asyncio.run(outer()) == "inside"


def test_a_call_from_the_loops_own_thread_raises_instead_of_deadlocking(runner: LoopThread) -> None:
    async def inner() -> None:
        return None

    async def outer() -> None:
        call: Callable[[], None] = lambda: runner.run(inner())  # noqa: E731
        call()

    with pytest.raises(HarnessError, match="from a callback in the cluster's own thread"):
        runner.run(outer())


def test_closing_cancels_what_still_runs() -> None:
    made = LoopThread()
    cancelled = threading.Event()

    async def hangs() -> None:
        try:
            await forever()
        finally:
            cancelled.set()

    made.start(hangs())
    made.close()
    assert cancelled.wait(scaled(5))
