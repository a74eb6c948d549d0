"""Finds out by an experiment which of a program's writes come from its requests.

A worker's commits look like those of a request, and a rejected form may answer like an accepted one. Outlast therefore
pauses each request that should write. A change is that request's if it stops with it, and resumes with it.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application.login_pages import is_login_url, path_of
from outlast._internal.postgres.application.settings import ProgramSettings, WritingRequest
from outlast._internal.postgres.application.watch import CommitWatch

_POLL_S: Final = 0.1
_COMMITS_MIN: Final = 5
"""How often a change must be seen, both before the pause and after it."""
_QUIET_MIN_NS: Final = 3 * NS_PER_S // 2
_QUIET_GAPS: Final = 3
"""A change has stopped once it is absent for this many times its longest gap."""
_SENDING_NS: Final = 11 * NS_PER_S
"""The least time for which the requests are sent before the second attempt. It spans two batches of a worker."""
_RARE_NS: Final = 45 * NS_PER_S
"""How long to wait for a rare change to recur."""
_BACKLOG_NS: Final = 3 * NS_PER_S
"""How long a worker may take to store what the requests handed to it. One with rare batches gets longer."""


def shows_work(change: str, request: WritingRequest, settings: ProgramSettings) -> bool:
    """Return whether a change, such as "insert TABLE", would show that a request works.

    A rejected request may write too: its visitor gets a session, or its user's row records the time of the visit.
    """
    kind, _, table = change.partition(" ")
    if isinstance(request.must_write, str):
        return table == request.must_write.removeprefix("public.")
    if "session" in table.lower():
        return is_login_url(request.url) or "session" in path_of(request.url).lower()
    return kind != "update" or not _may_have_user(settings)


def _may_have_user(settings: ProgramSettings) -> bool:
    headers = {name.lower() for request in settings.http for name in request.headers}
    return bool(settings.login or settings.has_load_script or headers - {"accept", "content-type"})


@contextlib.contextmanager
def pausing(files: Sequence[Path]) -> Iterator[None]:
    """Keep the pause files in place until the block ends."""
    try:
        for file in files:
            file.touch()
        yield
    finally:
        for file in files:
            file.unlink(missing_ok=True)


class PauseExperiment:
    """The experiment for one request, or for a load script.

    Args:
        pause_file: The worker pauses the requests, or the load script, while this file exists.
        counts: Returns whether a change, such as "insert TABLE", would show that the requests work.
        check_running: Raises an error if the program has failed.
    """

    def __init__(
        self,
        watch: CommitWatch,
        pause_file: Path,
        counts: Callable[[str], bool],
        check_running: Callable[[], None],
    ) -> None:
        self._watch, self._pause_file = watch, pause_file
        self._counts, self._check_running = counts, check_running

    async def caused_changes(self, sent_since_ns: int, deadline_ns: int) -> list[str]:
        """Return changes that the requests cause, or [] if none is found by about the deadline."""
        started_ns = now_ns()
        while not (quiet_ns := self._quiet_periods(sent_since_ns)):
            if now_ns() > deadline_ns and not self._awaits_rare_change(started_ns, sent_since_ns):
                return []
            await self._poll()
        if caused := await self._following_two_pauses(quiet_ns):
            return caused
        # Those changes may be a worker's. Give the requests' own the rest of the time to show.
        sent_since_ns = now_ns()
        deadline_ns = max(deadline_ns, sent_since_ns + _SENDING_NS)
        while now_ns() < deadline_ns or self._awaits_rare_change(started_ns, sent_since_ns):
            await self._poll()
        return await self._following_two_pauses(self._quiet_periods(sent_since_ns))

    async def _following_two_pauses(self, quiet_ns: Mapping[str, int]) -> list[str]:
        """Return the changes that stop and resume twice. No job's own rhythm fits both lengths of the pause."""
        for factor in (1, 2):
            if quiet_ns:
                stopped = await self._pause({change: factor * period for change, period in quiet_ns.items()})
                resumed = await self._resumed({change: quiet_ns[change] for change in stopped}, now_ns())
                quiet_ns = {change: quiet_ns[change] for change in resumed}
        return list(quiet_ns)

    def _awaits_rare_change(self, started_ns: int, sent_since_ns: int) -> bool:
        """Return whether a change has been seen too seldom so far, like that of a worker that stores batches."""
        if now_ns() > started_ns + _RARE_NS:
            return False
        seen = [change for change in list(self._watch.work_ns) if self._times(change, started_ns)]
        return any(
            len(self._times(change, sent_since_ns)) < _COMMITS_MIN for change in filter(self._counts, seen)
        )

    def _quiet_periods(self, since_ns: int) -> dict[str, int]:
        """Return, for each change that recurs, how long it must be absent to count as stopped."""
        periods = {}
        for change in filter(self._counts, list(self._watch.work_ns)):
            times = self._times(change, since_ns)
            if len(times) >= _COMMITS_MIN:
                period_ns = max(_QUIET_MIN_NS, _QUIET_GAPS * _longest_gap_ns(times))
                if not self._is_quiet(change, period_ns):
                    periods[change] = period_ns
        return periods

    async def _pause(self, quiet_ns: Mapping[str, int]) -> list[str]:
        """Pause the requests until some changes have stopped and the others are seen to go on. Return the former."""
        longest_ns = max(quiet_ns.values())
        deadline_ns = now_ns() + longest_ns + max(_BACKLOG_NS, longest_ns // 2)
        stopped: list[str] = []
        with pausing([self._pause_file]):
            while now_ns() < deadline_ns:
                await self._poll()
                stopped = [change for change in quiet_ns if self._is_quiet(change, quiet_ns[change])]
                others = quiet_ns.keys() - stopped
                if stopped and not any(self._is_quiet(change, _QUIET_MIN_NS // 2) for change in others):
                    break
        return stopped

    async def _resumed(self, stopped: Mapping[str, int], since_ns: int) -> list[str]:
        """Return the stopped changes that recur from the moment at which the requests resume."""
        waiting = dict(stopped)
        resumed = []
        while waiting:
            await self._poll()
            for change, period_ns in list(waiting.items()):
                times = self._times(change, since_ns)
                if _longest_gap_ns([since_ns, *times, now_ns()]) >= period_ns:
                    del waiting[change]
                elif len(times) >= _COMMITS_MIN:
                    resumed.append(change)
                    del waiting[change]
        return resumed

    def _times(self, change: str, since_ns: int) -> Sequence[int]:
        return [at_ns for at_ns in self._watch.work_ns[change] if at_ns > since_ns]

    def _is_quiet(self, change: str, period_ns: int) -> bool:
        """Only the time that Outlast has observed counts, so its own delay does not look like a stop."""
        return self._watch.seen_until_ns - self._watch.work_ns[change][-1] >= period_ns

    async def _poll(self) -> None:
        self._check_running()
        await asyncio.sleep(_POLL_S)


def _longest_gap_ns(times: Iterable[int]) -> int:
    return max(later - earlier for earlier, later in pairwise(times))
