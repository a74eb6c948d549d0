"""Runs drills on this machine in long-lived processes, which import Outlast once and may keep a lab between runs.

The worker's side is in ``frontends/cli/campaign_worker.py``. The kernel signals each worker when the campaign's process
ends.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import secrets
import shutil
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import IO, Final

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.experiments.campaigns.executor import (
    END_TIMEOUT_S,
    LocalExecutor,
    run_end,
    start_outlast,
)
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.clusters.removal import sweep

LIGHT_RATE_PER_S: Final = 200
_EXIT: Final = b'{"exit": '


def runs_per_core(drills: Sequence[DrillSpec]) -> int:
    """Return a campaign's initial number of parallel runs per core.

    This is two if every workload has a low rate limit and no drill uses fast-forward. Otherwise it is one.
    """
    rates = [workload.rate_per_s for drill in drills for workload in drill.workloads()]
    is_light = all(rate is not None and rate <= LIGHT_RATE_PER_S for rate in rates)
    return 2 if is_light and not any(drill.fast_forward for drill in drills) else 1


class _WorkerProcess:
    """One worker process.

    Args:
        folder: The directory in which the worker stores runs. Its lab cannot write to other run directories.

    Attributes:
        drill: The command-line arguments of the worker's latest run, up to ``--seed``. They identify the lab that
            the worker keeps for reuse. None if it keeps no lab.
    """

    def __init__(self, process: asyncio.subprocess.Process, folder: Path, errors: IO[bytes]) -> None:
        self._process = process
        self._folder = folder
        self._errors = errors
        self.drill: Sequence[str] | None = None

    @classmethod
    async def start(cls, stores: Path) -> _WorkerProcess:
        folder = stores / f"worker-{secrets.token_hex(4)}"
        errors = tempfile.TemporaryFile()  # noqa: SIM115 - closed by stop
        process = await start_outlast(
            ["outlast._internal.frontends.cli.campaign_worker"], folder, asyncio.subprocess.PIPE, errors
        )
        return cls(process, folder, errors)

    async def run(self, words: Sequence[str], *, reuse: bool) -> RunEnd:
        """Execute one run, and move its stored results out of the worker's directory into a new one."""
        process, printed, line = self._process, b"", b""
        assert process.stdin is not None and process.stdout is not None
        process.stdin.write(json.dumps({"words": words, "reuse": reuse}).encode() + b"\n")
        while (line := await process.stdout.readline()) and not line.startswith(_EXIT):
            printed = line
        ended = json.loads(line) if line else {"exit": await process.wait() or 1, "reused": False}
        folder = self._folder.with_name(secrets.token_hex(4))
        folder.mkdir(mode=0o700, parents=True)
        for store in list(self._folder.glob("*")):
            store.rename(folder / store.name)
        self._errors.seek(0)
        end = run_end(ended["exit"], printed if line else b"", self._errors.read(), folder)
        moved = {"store": str(folder / Path(old).name)} if (old := end.document.get("store")) else {}
        return replace(end, document={**end.document, **moved}, on_reused_lab=bool(ended["reused"]))

    async def stop(self) -> None:
        """End the process, which removes its lab."""
        process = self._process
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(process.communicate(b""), scaled(END_TIMEOUT_S))
            process.kill()
        if await process.wait() < 0:
            await sweep()  # a killed worker cannot remove its lab's directory
        self._errors.close()
        shutil.rmtree(self._folder, ignore_errors=True)  # discard the recordings of an interrupted run


class WorkerExecutor(LocalExecutor):
    """A ``LocalExecutor`` that reuses its processes for further drills. ``close`` must be awaited at the end."""

    def __init__(self, places: int | None, stores: Path, per_core: int = 1) -> None:
        super().__init__(places, stores, per_core)
        self._idle: list[_WorkerProcess] = []
        self._stopping: set[asyncio.Task[None]] = set()

    async def run_reusing_lab(self, words: Sequence[str]) -> RunEnd:
        """Like ``run``, but reuse the lab of an earlier, passing run of the same drill if one is available."""
        return await self._adapting(self._run_on_worker(words, reuse=True))

    async def close(self) -> None:
        """End every worker, and wait until their labs are removed."""
        while self._idle:
            self._stop(self._idle.pop())
        await asyncio.shield(asyncio.gather(*self._stopping))

    async def _run_process(self, words: Sequence[str]) -> RunEnd:
        return await self._run_on_worker(words, reuse=False)

    async def _run_on_worker(self, words: Sequence[str], *, reuse: bool) -> RunEnd:
        drill = words[: words.index("--seed")] if reuse else None
        fitting = [worker for worker in self._idle if worker.drill == drill] or (self._idle if reuse else [])
        worker = fitting[0] if fitting else None
        if worker is not None:
            self._idle.remove(worker)
        while self._idle and len(self._idle) + self._running > self.places:
            self._stop(self._idle.pop(0))
        is_good = False
        try:
            if worker is None or not reuse or worker.drill != drill:
                await self._wait_for_turn()
            worker = worker or await _WorkerProcess.start(self._stores)
            worker.drill = drill
            end = await worker.run(words, reuse=reuse)
            is_good = end.code == 0
            return end
        finally:
            if worker is not None:
                (self._idle.append if is_good else self._stop)(worker)

    def _stop(self, worker: _WorkerProcess) -> None:
        task = asyncio.create_task(worker.stop())
        self._stopping.add(task)
        task.add_done_callback(self._stopping.discard)
