"""What the worker on the clients' host tells the run about the start of a user's program."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.base.private_files import write_private
from outlast._internal.results.history.rehearsal import StageName

REPORTS_SUFFIX: Final = ".reports"


@dataclass(frozen=True, slots=True)
class UrlSurvey:
    """What the first successful responses of a URL showed.

    Attributes:
        key: The index of the URL.
        location: The path to which it redirects, or "".
        shows_login: Whether the response, or the page to which it redirects, is a login form.
        queries: Whether nearly every request caused traffic to the cluster. It is None outside a lab.
    """

    key: int
    status: int
    location: str
    shows_login: bool
    queries: bool | None


@dataclass(frozen=True, slots=True)
class WorkerReport(Documented):
    """One step of the start. Its text is not redacted yet.

    Attributes:
        secrets: The cookies and captured values of a login, which the program may print.
        finished_ns: When the main command exited. After a fault, it may have done all its work and left only a helper,
            such as a build server, so the report is then ignored.
    """

    stage: StageName
    text: str = ""
    has_failed: bool = False
    secrets: tuple[str, ...] = ()
    survey: UrlSurvey | None = None
    finished_ns: int = 0

    def append_to(self, path: Path) -> None:
        write_private(path, f"{json.dumps(self.to_document())}\n", append=True)
