"""A slot in a connection's queue of responses."""

from __future__ import annotations

from collections.abc import Callable


class PendingResponse:
    """The response slot of one request, or of several requests that are answered together.

    Attributes:
        deadline: The monotonic time at which the request times out, or None.
        late: Called to answer the request once the deadline has passed.
    """

    __slots__ = ("answer", "deadline", "late", "requests")

    def __init__(self, requests: int) -> None:
        self.requests = requests
        self.answer: bytes | None = None
        self.deadline: float | None = None
        self.late: Callable[[], None] | None = None
