"""How the end of a faulted run of a user's program compares with the same period of a run without faults."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, Literal

Likeness = Literal["different", "doubtful", "same"]

STARVED_SHARE: Final = 0.5
"""A program that waits for a CPU for more than this share of the time can run into its timeouts."""


class MeasureKind(StrEnum):
    """What is measured in both runs, in the order of a report."""

    WRITES = "writes"
    READS = "reads"
    ROWS = "rows"
    QUERIES = "queries"
    BUSY_SESSIONS = "busy_sessions"
    SESSIONS = "sessions"
    OLDEST_TRANSACTION = "oldest_transaction"
    PROCESSES = "processes"
    LISTEN = "listen"
    LOCK = "lock"
    NOTIFICATIONS = "notifications"
    RESPONSES = "responses"
    CHANGED_RESPONSES = "changed_responses"
    BAD_RESPONSES = "bad_responses"
    ERRORS = "errors"
    OUTPUT = "output"

    @property
    def is_level(self) -> bool:
        """Whether a value holds until the next sample. The other kinds count events."""
        return self in ("rows", "sessions", "oldest_transaction", "processes", "listen", "lock")

    @property
    def unit(self) -> str:
        if self is MeasureKind.OLDEST_TRANSACTION:
            return " s"
        return "" if self.is_level or self is MeasureKind.BUSY_SESSIONS else "/s"


_TITLES: Final = {
    MeasureKind.READS: "reads of {}",
    MeasureKind.ROWS: "rows of {}",
    MeasureKind.QUERIES: "queries from the process {}",
    MeasureKind.BUSY_SESSIONS: "busy sessions of {}",
    MeasureKind.SESSIONS: "sessions",
    MeasureKind.OLDEST_TRANSACTION: "age of the oldest transaction",
    MeasureKind.PROCESSES: "processes of {}",
    MeasureKind.LISTEN: "sessions that listen",
    MeasureKind.LOCK: "advisory locks",
    MeasureKind.NOTIFICATIONS: "notifications",
    MeasureKind.RESPONSES: "responses to {}",
    MeasureKind.CHANGED_RESPONSES: "changes in the response to {}",
    MeasureKind.BAD_RESPONSES: "responses to {}",
    MeasureKind.ERRORS: 'server errors like "{}"',
    MeasureKind.OUTPUT: 'output lines like "{}"',
}
_PREPOSITIONS: Final = {"insert": "inserts into", "update": "updates of", "delete": "deletes from"}


def described_writes(name: str) -> str:
    """Return a phrase such as "inserts into orders", for "insert orders" or for the name of a table."""
    change, _, table = name.partition(" ")
    return f"{_PREPOSITIONS[change]} {table}" if table and change in _PREPOSITIONS else f"writes to {name}"


def described_range(low: float, high: float, unit: str) -> str:
    """Return a text such as "9.5-10/s"."""
    ends = (f"{value:,.0f}" if value >= 10 else f"{round(value, 1):g}" for value in (low, high))
    return "-".join(dict.fromkeys(ends)) + unit


@dataclass(frozen=True, slots=True)
class ComparedMeasure:
    """One measure at the end of a faulted run, beside the range that it had in the control.

    Attributes:
        example: For lines and errors, the last one of this kind.
        is_starved: Whether waits for a CPU explain the difference. The result is then ``doubtful``.
    """

    kind: MeasureKind
    name: str
    value: float
    control_low: float
    control_high: float
    result: Likeness = "same"
    example: str = ""
    is_starved: bool = False

    @property
    def title(self) -> str:
        if self.kind is MeasureKind.WRITES:
            return described_writes(self.name)
        return _TITLES[self.kind].format(self.example or self.name)

    @property
    def text(self) -> str:
        own = described_range(self.value, self.value, self.kind.unit)
        control = described_range(self.control_low, self.control_high, self.kind.unit)
        return f"{self.title}: {own}, against {control} in the control"


@dataclass(frozen=True, slots=True)
class ControlComparison:
    """What a faulted run learnt from its control.

    Attributes:
        until_ns: When a measure was last seen to differ, or 0.
        is_confirmed: Whether the differences were seen to last. Otherwise they only describe a run that had timed out.
        write_pauses_ns: The control's longest time without each change, such as "insert TABLE".
        pause_ns: The control's longest pause between two commits.
        has_finished: Whether both runs have done about the same writes, and stopped.
        unobserved: What could not be compared, each with the reason.
        error: Why there is no comparison, or "".
        cpu_wait_share: The share of the compared period that the program lost by waiting for a CPU.
        control_cpu_wait_share: The same for the control.
        stopped_requests: The requests that no longer succeeded in the control either.
    """

    measures: tuple[ComparedMeasure, ...] = ()
    until_ns: int = 0
    is_confirmed: bool = False
    write_pauses_ns: dict[str, int] = field(default_factory=dict)
    pause_ns: int = 0
    has_finished: bool = False
    unobserved: tuple[str, ...] = ()
    error: str = ""
    cpu_wait_share: float = 0.0
    control_cpu_wait_share: float = 0.0
    stopped_requests: tuple[str, ...] = ()
