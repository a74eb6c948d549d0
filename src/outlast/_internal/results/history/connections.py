"""The log of the connection probe, a client that repeatedly opens a new connection and commits a write.

The probe appends one JSON array per attempt, each on its own line, so no finished attempt is lost if the probe is
killed.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Final, Literal, NamedTuple

from outlast._internal.base.errors import HistoryError

CONNECTIONS_FILE: Final = "connections.jsonl"

AttemptOutcome = Literal["committed", "refused", "unanswered", "probe-failed"]


class ConnectionAttempt(NamedTuple):
    """One attempt to open a new connection to the clients' address and commit a write on it.

    Attributes:
        start_ns: The monotonic time at which the attempt began.
        end_ns: When the attempt committed, failed or was abandoned.
        outcome: ``refused`` means that the login or the write returned an error. ``probe-failed`` means a
            defect in the probe itself.
        error: Why the attempt did not commit.
        sqlstate: The code of that error, or "" if the error had no code or the code was not recorded.
        synchronous_commit: The value of that setting in the session that committed, or "" if it was not recorded.
    """

    start_ns: int
    end_ns: int
    outcome: AttemptOutcome
    error: str = ""
    sqlstate: str = ""
    synchronous_commit: str = ""

    def line(self) -> str:
        """Return the attempt as one JSON line for ``CONNECTIONS_FILE``."""
        return json.dumps(self) + "\n"


def read_attempts(folder: Path) -> tuple[ConnectionAttempt, ...]:
    """Return a run's connection attempts, sorted by start time, or () if it logged none. Raises HistoryError."""
    return tuple(sorted(_read(folder / CONNECTIONS_FILE, 0)[0]))


class ConnectionWatch:
    """Follows the growing log of a run's attempts to open a new connection and commit on it.

    Attributes:
        commits: How many attempts have committed.
        failing_since_ns: The start of the earliest attempt that has failed since the last commit. It is 0 if none
            has failed since then, or if no attempt has committed yet.
    """

    def __init__(self, folder: Path) -> None:
        self._path = folder / CONNECTIONS_FILE
        self._offset = 0
        self.commits = 0
        self.failing_since_ns = 0

    def refreshed(self) -> ConnectionWatch:
        """Read the attempts that were logged since the last call, and return ``self``. Raises HistoryError."""
        attempts, self._offset = _read(self._path, self._offset)
        for attempt in attempts:
            if attempt.outcome == "committed":
                self.commits, self.failing_since_ns = self.commits + 1, 0
            elif self.commits:
                self.failing_since_ns = min(self.failing_since_ns or attempt.start_ns, attempt.start_ns)
        return self


def _read(path: Path, offset: int) -> tuple[list[ConnectionAttempt], int]:
    try:
        with path.open("rb") as file:
            file.seek(offset)
            *lines, unfinished = file.read().split(b"\n")
            return [ConnectionAttempt(*json.loads(line)) for line in lines], file.tell() - len(unfinished)
    except FileNotFoundError:
        return [], offset
    except (OSError, ValueError, TypeError) as error:
        raise HistoryError(f"cannot read the connection attempts: {error}", file=str(path)) from error
