"""Keeps a command from printing the same logged warning for each of its runs."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator


@contextlib.contextmanager
def each_warning_once() -> Iterator[None]:
    """Drop the log records that repeat an earlier one, during a with block.

    A message whose details change between runs counts as a repeat if it has the same ``extra={"topic": ...}``.
    """
    printed: set[str] = set()

    def is_new(record: logging.LogRecord) -> bool:
        topic = getattr(record, "topic", None) or record.getMessage()
        is_repeat = topic in printed
        printed.add(topic)
        return not is_repeat

    handler = logging.lastResort or logging.NullHandler()  # the command line sets up no handler of its own
    handler.addFilter(is_new)
    try:
        yield
    finally:
        handler.removeFilter(is_new)
