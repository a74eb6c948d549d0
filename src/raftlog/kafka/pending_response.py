"""A place in a connection's queue of responses."""

from __future__ import annotations

from collections.abc import Callable


class PendingResponse:
    """A request that waits for its answer, or several that are answered together.

    deadline: monotonic seconds, None without one. late: answers it once the deadline has passed.
    """

    __slots__ = ("answer", "deadline", "late", "requests")

    def __init__(self, requests: int) -> None:
        self.requests = requests
        self.answer: bytes | None = None
        self.deadline: float | None = None
        self.late: Callable[[], None] | None = None
