"""Follows the logs of a cluster's pods while a command runs, because a pod's log is deleted with the pod."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure, stop
from outlast._internal.places.kubernetes.log_file import PodLogFile
from outlast._internal.places.kubernetes.pod import Pod

RETRY_S: Final = 3.0
CHUNK_BYTES: Final = 1 << 16
"""The size of one read, which is also the length at which an unfinished line is truncated."""


@dataclass(frozen=True, slots=True)
class ContainerRun:
    """One run of a pod's container. ``is_previous`` means that the container has been restarted since."""

    id: str
    pod: str
    container: str
    is_previous: bool = False


class PodLogs:
    """Runs ``kubectl logs --follow`` for each database container, and again whenever a container restarts.

    Args:
        kubectl: The client for the cluster's namespace.
        container: The name of the PostgreSQL container, or "" for a pod's first container.
        files: The log file of each node.
        ahead_ns: How far the cluster's clock is ahead of this machine's.
    """

    def __init__(
        self, kubectl: Kubectl, container: str, files: Mapping[str, PodLogFile], ahead_ns: int
    ) -> None:
        self.files = files
        self._kubectl, self._container = kubectl, container
        began = datetime.fromtimestamp((time.time_ns() + ahead_ns) / NS_PER_S - 1, UTC)
        self._since = f"{began:%Y-%m-%dT%H:%M:%S}Z"
        self._current: dict[str, str] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._problems: dict[str, str] = {}
        self._denied = ""

    def update(self, pods: Mapping[str, Pod]) -> None:
        """Follow the containers that have started since the last call. ``pods`` has the current pods by node."""
        for node, file in self.files.items():
            is_first = node not in self._current
            self._current[node] = ""
            if node not in pods:
                continue
            for run in self._runs(pods[node]):
                if not run.is_previous:
                    self._current[node] = run.id
                if run.id not in self._tasks and not self._denied:
                    is_old = is_first and run.is_previous
                    work = asyncio.sleep(0) if is_old else self._follow(node, run, file)
                    self._tasks[run.id] = asyncio.create_task(work, name=node)

    def notes(self) -> list[str]:
        """Return what is missing from the logs, and why."""
        if self._denied:
            return [
                f"pod logs were not collected, because you do not have permission to get pods/log: {self._denied}"
            ]
        notes = [f"the log of {node} may be incomplete: {why}" for node, why in self._problems.items()]
        notes += [
            f"the log of {task.get_name()} is incomplete: Outlast's reader crashed ({type(task.exception()).__name__})"
            for task in self._tasks.values()
            if task.done() and not task.cancelled() and task.exception()
        ]
        dropped = {node: file.dropped for node, file in self.files.items() if file.dropped}
        return notes + [
            f"the log of {node} was written too fast to keep in full (lines dropped: {count:,})"
            for node, count in dropped.items()
        ]

    async def close(self) -> None:
        """Stop following."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def _runs(self, pod: Pod) -> Iterator[ContainerRun]:
        name = pod.container(self._container)["name"]
        for status in (pod.document.get("status") or {}).get("containerStatuses") or ():
            if status["name"] != name:
                continue
            previous = ((status.get("lastState") or {}).get("terminated") or {}).get("containerID")
            # While a container waits to be restarted, ``lastState`` and ``containerID`` name the same run. Yield that
            # run only once, as the current one.
            if previous and previous != status.get("containerID"):
                yield ContainerRun(previous, pod.name, name, is_previous=True)
            if status.get("containerID"):
                yield ContainerRun(status["containerID"], pod.name, name)

    async def _follow(self, node: str, run: ContainerRun, file: PodLogFile) -> None:
        """Copy a container's log. If the stream breaks, resume it unless the node has a newer container."""
        since = self._since
        while True:
            try:
                last, printed = await self._stream(run, since, file)
            except KubectlError as error:
                last, printed = "", error.message
            since = last or since
            problem = self._kubectl.error(("logs",), printed) if printed else None
            if problem is not None and problem.failure is KubectlFailure.FORBIDDEN:
                self._denied = problem.detail
                return
            if problem is not None:
                self._problems[node] = problem.detail
            await asyncio.sleep(RETRY_S)
            if self._current[node] != run.id:
                return
            self._problems.pop(node, None)

    async def _stream(self, run: ContainerRun, since: str, file: PodLogFile) -> tuple[str, str]:
        """Copy a log until kubectl ends. Return the time of its last line, and kubectl's error; each may be ""."""
        how = "--previous" if run.is_previous else "--follow"
        process = await self._kubectl.start(
            "logs", run.pod, f"--container={run.container}", "--timestamps", f"--since-time={since}", how
        )
        assert process.stdout is not None and process.stderr is not None
        last, pending = "", b""
        try:
            while chunk := await process.stdout.read(CHUNK_BYTES):
                *lines, pending = (pending + chunk).split(b"\n")
                pending = pending[:CHUNK_BYTES]
                file.add(lines)
                with contextlib.suppress(IndexError, ValueError):
                    last = datetime.fromisoformat(lines[-1].partition(b" ")[0].decode()).isoformat()
                # read() does not yield while data is buffered, so give the event loop's other tasks a turn.
                await asyncio.sleep(0)
            file.add([pending])
            printed = (await process.stderr.read()).decode(errors="replace")
            return last, printed if await process.wait() else ""
        finally:
            await stop(process)
