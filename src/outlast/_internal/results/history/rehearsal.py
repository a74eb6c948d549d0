"""The stages through which a user's program goes before any fault, and the file in which a run lists them."""

from __future__ import annotations

import json
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.base.private_files import write_private

QUOTE_START: Final = "Its output ends with:"
"""The line of a failed stage after which the output is quoted."""
CAUSED_WRITES: Final = "a pause shows that the requests cause: "
"""The start of the stage that lists the requests' own writes."""
_FILE: Final = "stages.jsonl"


class StageName(StrEnum):
    """The stages, in their order."""

    SIDECARS = "sidecars"
    SETUP = "set-up"
    PROGRAM = "program"
    LOGIN = "login"
    REQUESTS = "requests"
    DATABASE = "database"


@dataclass(frozen=True, slots=True)
class RehearsalStage(Documented):
    """The result of a stage, or of one of its sidecars or requests.

    Attributes:
        text: What happened. A failure has more lines, such as ``Server: TEXT``, and then the end of the output.
    """

    name: StageName
    text: str
    has_failed: bool = False

    @property
    def shown_text(self) -> str:
        """The text for a report. ``CAUSED_WRITES`` is part of the stored format, so only the report rewords it."""
        if self.text.startswith(CAUSED_WRITES):
            return (
                f"these writes stop while Outlast sends no requests: {self.text.removeprefix(CAUSED_WRITES)}"
            )
        return self.text

    @property
    def summary(self) -> str:
        return self.shown_text.partition("\n")[0]

    @property
    def details(self) -> list[str]:
        return self.text.split("\n")[1:]

    @property
    def line(self) -> str:
        """The progress message. The report has the reason for a failure."""
        return f"rehearsal: {self.name}: {'failed' if self.has_failed else self.summary}"


def append_stage(run_folder: Path, stage: RehearsalStage) -> None:
    write_private(run_folder / _FILE, f"{json.dumps(stage.to_document())}\n", append=True)


def read_stages(run_folder: Path) -> list[RehearsalStage]:
    """Return the stages that a run has finished so far."""
    try:
        *lines, _unfinished = (run_folder / _FILE).read_text(encoding="utf-8").split("\n")
    except FileNotFoundError:
        return []
    return [RehearsalStage.from_document(json.loads(line)) for line in lines]
