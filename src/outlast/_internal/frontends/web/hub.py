"""Distributes updates from the watched labs to the connected pages.

Local labs are watched from the start, so that a page opened later has their history. An attached cluster is queried
only while a page shows it.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.frontends.web.jobs import CommandJob, JobList
from outlast._internal.frontends.web.lab_watch import LabWatch
from outlast._internal.frontends.web.run_index import RunIndex
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import labs_folder, runs_folder

WAITING_MAX: Final = 500
"""The maximum length of one browser page's event queue. On overflow, the stream ends and the page reconnects."""

LISTS_S: Final = 1.0
QUIET_S: Final = 15.0
LINGER_S: Final = 10.0
"""How long an attached cluster is still polled after the last page that shows it has closed, in case of a reload."""

Message = tuple[str, str]


def encode_event(kind: str, document: JSON) -> bytes:
    """Encode a message as a server-sent event. Source: the HTML standard, "Server-sent events"."""
    return f"event: {kind}\ndata: {json.dumps(document, separators=(',', ':'))}\n\n".encode()


class Hub:
    """The server's shared state: the streams, the watched labs, the lists of labs and runs, and the jobs."""

    def __init__(self) -> None:
        self.jobs = JobList(self._job_changed)
        self.runs = RunIndex()
        self._readers: dict[asyncio.Queue[bytes | None], str] = {}
        self._watches: dict[str, tuple[LabWatch, asyncio.Task[None]]] = {}
        self._lists_task: asyncio.Task[None] | None = None
        self._labs: list[str] = []

    def start(self) -> None:
        """Start watching the list of labs, and every local lab in it."""
        if self._lists_task is None or self._lists_task.done():
            self._lists_task = asyncio.create_task(self._watch_lists())

    async def stream(self, lab: str | None) -> AsyncIterator[bytes]:
        """Yield the events for one page, starting with ``hello``, which contains the current state.

        Args:
            lab: The lab that the page shows. With None, the page gets only the updates to labs, runs and jobs.
        """
        queue: asyncio.Queue[bytes | None] = asyncio.Queue(WAITING_MAX)
        try:
            labs = await asyncio.to_thread(_labs)
            watch = self._watched(lab) if lab is not None and lab in labs else None
            self.start()
            runs = await asyncio.to_thread(self.runs.newest)
            # Register the reader only now, so that updates that "hello" already contains are not sent again.
            self._readers[queue] = lab or ""
            yield encode_event(
                "hello",
                {
                    "labs": list(labs),
                    "lab": lab,
                    "runs": list(runs),
                    "jobs": [job.document() for job in self.jobs.all()],
                    "scene": None if watch is None else watch.scene.document(),
                    "figures": [] if watch is None else list(watch.figures),
                    "events": [] if watch is None else list(watch.events),
                },
            )
            while True:
                try:
                    message = await asyncio.wait_for(queue.get(), QUIET_S)
                except TimeoutError:
                    yield b": still here\n\n"
                    continue
                if message is None:
                    return
                yield message
        finally:
            self._readers.pop(queue, None)
            if lab is not None and lab in self._watches and not self._is_read(lab):
                asyncio.get_running_loop().call_later(LINGER_S, self._forget, lab)

    def send(self, lab: str | None, kind: str, document: JSON) -> None:
        """Send an event to the browser pages that show ``lab``, or to all pages if ``lab`` is None."""
        message = encode_event(kind, document)
        for queue, about in list(self._readers.items()):
            if lab is not None and about != lab:
                continue
            try:
                queue.put_nowait(message)
            except asyncio.QueueFull:
                self._readers.pop(queue, None)
                while not queue.empty():
                    queue.get_nowait()
                queue.put_nowait(None)

    async def end(self) -> None:
        """End every page's event stream, stop watching the labs, and end every job."""
        for queue in list(self._readers):
            while not queue.empty():
                queue.get_nowait()
            queue.put_nowait(None)
        tasks = [task for _, task in self._watches.values()]
        tasks += [self._lists_task] if self._lists_task is not None else []
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self.jobs.end()

    def _watched(self, lab: str) -> LabWatch:
        if lab not in self._watches or self._watches[lab][1].done():
            watch = LabWatch(lab, lambda kind, document: self.send(lab, kind, document))
            self._watches[lab] = (watch, asyncio.create_task(watch.run()))
        return self._watches[lab][0]

    def _is_read(self, lab: str) -> bool:
        return lab in self._readers.values()

    def _forget(self, lab: str) -> None:
        if lab in self._watches and not self._is_read(lab) and not _is_local(lab):
            self._watches.pop(lab)[1].cancel()

    def _job_changed(self, job: CommandJob) -> None:
        self.send(None, "job", job.document())

    async def _watch_lists(self) -> None:
        """Poll the lists of labs and runs, broadcast their changes, and start or stop watching labs to match."""
        runs_at = 0.0
        while True:
            labs = await asyncio.to_thread(_labs)
            if labs != self._labs:
                self._labs = labs
                self.send(None, "labs", list(labs))
            for gone in self._watches.keys() - labs:
                self._watches.pop(gone)[1].cancel()
            for lab in filter(_is_local, labs):
                self._watched(lab)
            changed = self.runs.changed_at(runs_folder()) if self._readers else runs_at
            if changed != runs_at:
                runs_at = changed
                self.send(None, "runs", list(await asyncio.to_thread(self.runs.newest)))
            await asyncio.sleep(LISTS_S)


def _is_local(lab: str) -> bool:
    """Return whether a lab is known to be one that Outlast runs itself, and not an attached cluster.

    Until its spec file is written, a lab could be of either kind, so the result is False.
    """
    return (labs_folder() / lab / lookup.SPEC_NAME).exists() and not lookup.is_attached(lab)


def _labs() -> list[str]:
    return list(lookup.labs_to_show())
