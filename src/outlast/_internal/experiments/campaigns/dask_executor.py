"""Executes a campaign's runs on the workers of a Dask cluster.

A worker runs the same command as the local executor would. Files whose absolute paths are arguments go with it,
and the result directory (store) of a run that did not pass is sent back, so no shared file system is needed. If a
worker is lost, Dask restarts its runs on other workers and returns one result for each.

Source: Dask.distributed documentation, "Worker Resources", "Resilience" and "Worker State Machine".
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import json
import secrets
import shutil
import zipfile
from collections.abc import AsyncIterator, Mapping, Sequence
from concurrent.futures import CancelledError
from dataclasses import replace
from importlib.metadata import version
from pathlib import Path
from typing import Final

from distributed import Client, get_worker

import outlast
from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HarnessError, UnavailableError
from outlast._internal.base.private_files import write_private
from outlast._internal.base.secrets import redacted_command
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.experiments.campaigns.executor import LocalExecutor
from outlast._internal.experiments.campaigns.outcome import RunEnd

RESOURCE: Final = "labs"
"""The Dask resource with which a worker declares how many labs it can run at once."""
CONNECT_TIMEOUT_S: Final = 10.0
NO_WORKER_TIMEOUT_S: Final = 120.0
LOOK_S: Final = 1.0
_RESUME: Final = "finished runs are stored; run the same command with --resume to continue"


class DaskExecutor:
    """Executes runs on Dask workers.

    Args:
        stores: The local directory that receives the result directory of each run that did not pass.
    """

    def __init__(self, client: Client, places: int, stores: Path) -> None:
        self.places = places
        self._client = client
        self._stores = stores

    async def run(self, words: Sequence[str]) -> RunEnd:
        """Run a command on a worker. See ``Executor.run``.

        Raises UnavailableError if the scheduler is lost, or has had no worker for ``NO_WORKER_TIMEOUT_S``.
        """
        key = f"outlast-{secrets.token_hex(8)}"
        files = {word: Path(word).read_bytes() for word in words if word.startswith("/")}
        try:
            end, packed = await self._result(key, words, files)
        except UnavailableError:
            raise
        except Exception as error:  # Dask re-raises any exception from the worker
            if self._client.status != "running" or isinstance(error, CancelledError):
                raise UnavailableError("lost the connection to the Dask scheduler", hint=_RESUME) from error
            return RunEnd(HarnessError.exit_code, {"error": {"message": f"the Dask worker failed: {error}"}})
        if not packed:  # no results came back: the worker deletes them if the run passed
            return replace(end, document={**end.document, "store": None}) if "store" in end.document else end
        store = self._stores / key / Path(end.document["store"]).name
        zipfile.ZipFile(io.BytesIO(packed)).extractall(store)
        return replace(end, document={**end.document, "store": str(store)})

    async def _result(
        self, key: str, words: Sequence[str], files: Mapping[str, bytes]
    ) -> tuple[RunEnd, bytes]:
        # Dask replaces any argument that equals a task's key with that task's result. The worker needs the key itself,
        # so wrap the arguments in JSON.
        request = json.dumps([key, list(words)])
        future = self._client.submit(_run_on_worker, request, files, key=key, resources={RESOURCE: 1})
        try:
            deadline = scaled_deadline_ns(NO_WORKER_TIMEOUT_S)
            while now_ns() < deadline:
                with contextlib.suppress(TimeoutError):
                    result: tuple[RunEnd, bytes] = await future.result(timeout=CONNECT_TIMEOUT_S)
                    return result
                if await _places(self._client):
                    deadline = scaled_deadline_ns(NO_WORKER_TIMEOUT_S)
            raise UnavailableError("the Dask cluster has no workers left", hint=_RESUME)
        finally:
            future.release()


@contextlib.asynccontextmanager
async def connected(address: str) -> AsyncIterator[tuple[Client, int]]:
    """Connect to the scheduler at ``tcp://…`` or ``tls://…``, and yield the client and the total lab capacity.

    Raises UnavailableError if the scheduler does not respond, no worker offers labs, or a worker has a
    different version of Outlast.
    """
    async with contextlib.AsyncExitStack() as stack:
        try:
            client = Client(address, asynchronous=True, timeout=scaled(CONNECT_TIMEOUT_S))
            stack.push_async_callback(client.close)
            await client
        except (OSError, ValueError, TypeError) as error:
            if isinstance(error, TypeError) and address.startswith("tls:"):
                raise UnavailableError(
                    "Dask has no TLS certificates",
                    hint="set ca-file, client.cert and client.key under distributed.comm.tls in Dask's configuration",
                ) from error
            raise UnavailableError(f"cannot connect to the Dask scheduler at {address}: {error}") from error
        places = await _places(client)
        if not places:
            raise UnavailableError(
                f"no worker at {address} has the resource {RESOURCE}",
                hint=f"run this on each machine: dask worker {address} --resources {RESOURCE}=2",
            )
        versions = await client.run(version, "outlast", workers=list(places), on_error="return")
        for worker, theirs in versions.items():
            if theirs != outlast.__version__:
                has = f"Outlast {theirs}" if isinstance(theirs, str) else "no Outlast"
                raise UnavailableError(
                    f"worker {worker} has {has} installed",
                    hint=f"install Outlast {outlast.__version__} on that worker",
                )
        yield client, sum(places.values())


async def _places(client: Client) -> dict[str, int]:
    """Return how many labs each worker can run, by its address. Workers that offer no labs are omitted."""
    try:
        if client.scheduler is None:
            raise ConnectionError
        async with asyncio.timeout(scaled(CONNECT_TIMEOUT_S)):
            workers = (await client.scheduler.identity(n_workers=-1))["workers"]
    except OSError as error:
        raise UnavailableError("the Dask scheduler is not responding", hint=_RESUME) from error
    return {
        address: min(labs, worker["nthreads"])
        for address, worker in workers.items()
        if (labs := int(worker["resources"].get(RESOURCE, 0)))
    }


async def _run_on_worker(request: str, files: Mapping[str, bytes]) -> tuple[RunEnd, bytes]:
    """Run a command on this worker. Return its result, and a zip archive of the run's result directory.

    The archive is b"" if the run passed or stored nothing.

    Dask does not interrupt a cancelled task, so this task polls its own state and stops the run itself.
    """
    key, words = json.loads(request)
    worker = get_worker()
    folder = Path(worker.local_directory, key)  # Dask cleans this up if the worker is killed
    copies = {word: folder / str(number) / Path(word).name for number, word in enumerate(files)}
    for word, copy in copies.items():
        copy.parent.mkdir(mode=0o700, parents=True)  # the file may hold passwords
        write_private(copy, files[word])
    run = asyncio.create_task(LocalExecutor(1, folder).run([str(copies.get(word, word)) for word in words]))
    try:
        while not run.done():
            if worker.state.tasks[key].state == "cancelled":
                return RunEnd(HarnessError.exit_code, {"error": {"message": "the run was cancelled"}}), b""
            await asyncio.wait([run], timeout=LOOK_S)
        end = run.result()
        end = replace(end, document={**end.document, "replay": redacted_command(["outlast", *words])})
        if end.document.get("verdict") == "pass" or not (store := end.document.get("store")):
            return end, b""
        archive = await asyncio.to_thread(shutil.make_archive, str(folder / "store"), "zip", store)
        return end, Path(archive).read_bytes()
    finally:
        run.cancel()
        await asyncio.wait([run])
        shutil.rmtree(folder, ignore_errors=True)
