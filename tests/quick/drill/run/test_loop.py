"""The run loop stops the clients and stores the run, however that ends."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import cast

import pytest

from outlast._internal.base.errors import AbortedError, ClusterError, TooBusyError, UnavailableError
from outlast._internal.drill.run.conclude import More, RunRecord, RunResult
from outlast._internal.drill.run.loop import RunDriver, Subject, run_loop
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.history import FaultRecord


class Toy(Subject, RunDriver):
    """Notes each step, and raises an error in one of them."""

    folder = Path("run")

    def __init__(self, failing: str = "", error: BaseException | None = None) -> None:
        self.steps: list[str] = []
        self.stored: RunRecord | None = None
        self.goes_on = False
        self.verdict = Verdict.FAIL
        self._failing, self._error = failing, error

    def _step(self, name: str) -> None:
        self.steps.append(name)
        if name == self._failing and self._error is not None:
            raise self._error

    async def start_load(self) -> int:
        self._step("start")
        return 1

    async def drive(self) -> None:
        self._step("drive")

    async def stop_load(self) -> None:
        self._step("stop")

    def is_judged_after(self, error: BaseException) -> bool:
        return self.goes_on

    async def recover(
        self, faults: Sequence[FaultRecord], timeout_s: float | None
    ) -> tuple[float | None, str]:
        self._step("recover")
        return None, ""

    async def judge(self, record: RunRecord, more: More | None) -> RunResult:
        self._step("judge")
        self.stored = record
        return cast(RunResult, None)

    async def store_error(self, record: RunRecord, error: Exception) -> Finding:
        self._step("store error")
        self.stored = record
        return Finding("experiment", self.verdict, str(error))


async def test_a_run_goes_through_every_step_in_order() -> None:
    toy = Toy()
    await run_loop(toy, toy, print)
    assert toy.steps == ["start", "drive", "stop", "recover", "judge"]
    assert toy.stored is not None
    assert toy.stored.complete


@pytest.mark.parametrize("failing", ["start", "drive", "recover", "judge"])
async def test_after_an_error_the_clients_are_stopped_and_the_run_is_stored(failing: str) -> None:
    toy = Toy(failing, KeyError("a bug"))
    with pytest.raises(KeyError):
        await run_loop(toy, toy, print)
    assert (toy.steps.count("stop"), toy.steps[-1]) == (1, "store error")
    assert toy.stored is not None
    assert not toy.stored.complete


@pytest.mark.parametrize("error", [UnavailableError("not here"), asyncio.CancelledError()])
async def test_a_refusal_or_an_interruption_stops_the_clients_and_stores_nothing(
    error: BaseException,
) -> None:
    toy = Toy("start", error)
    with pytest.raises(type(error)):
        await run_loop(toy, toy, print)
    assert toy.steps == ["start", "stop"]


async def test_a_subject_can_have_an_interrupted_run_stored(monkeypatch: pytest.MonkeyPatch) -> None:
    toy = Toy("drive", asyncio.CancelledError())
    monkeypatch.setattr(toy, "is_stored_if_interrupted", lambda: True)
    with pytest.raises(asyncio.CancelledError):
        await run_loop(toy, toy, print)
    assert toy.steps == ["start", "drive", "stop", "store error"]


async def test_access_that_is_lost_under_load_aborts_the_run_and_stores_it() -> None:
    error = UnavailableError("the token has expired")
    error.is_skippable = False
    toy = Toy("recover", error)
    with pytest.raises(AbortedError, match="the token has expired"):
        await run_loop(toy, toy, print)
    assert toy.steps[-1] == "store error"


async def test_a_driver_can_have_a_run_judged_that_was_cut_short() -> None:
    toy = Toy("drive", ClusterError("no primary"))
    toy.goes_on = True
    await run_loop(toy, toy, print)
    assert toy.steps[-3:] == ["stop", "recover", "judge"]
    assert toy.stored is not None
    assert not toy.stored.complete


async def test_a_failure_that_overload_explains_is_not_blamed_on_the_cluster() -> None:
    toy = Toy("start", ClusterError("no acknowledgement"))
    toy.verdict = Verdict.INVALID
    with pytest.raises(TooBusyError):
        await run_loop(toy, toy, print)
