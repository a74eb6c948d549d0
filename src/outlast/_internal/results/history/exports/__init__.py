"""Exports histories for Jepsen, elle-cli, Plume and Porcupine."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TextIO

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.exports.events import write_jepsen_edn, write_json
from outlast._internal.results.history.exports.plume import write_plume
from outlast._internal.results.history.exports.porcupine import write_porcupine
from outlast._internal.results.history.history import History

_WRITERS: Final[dict[str, Callable[[History, TextIO], tuple[str, ...]]]] = {
    "jepsen-edn": write_jepsen_edn,
    "json": write_json,
    "plume": write_plume,
    "porcupine": write_porcupine,
}
EXPORTS: Final = tuple(_WRITERS)
"""The format names that ``write_history`` accepts."""


def write_history(history: History, format: str, stream: TextIO) -> tuple[str, ...]:
    """Write a history's operations, and return any notes on what the format could not express. O(n log n).

    Args:
        format: One of ``EXPORTS``.

    Raises:
        HistoryError: The format cannot represent this history. Nothing has been written.
    """
    if format not in _WRITERS:
        raise HistoryError(f"unknown export format {format}", hint=f"choose one of: {', '.join(EXPORTS)}")
    return _WRITERS[format](history, stream)
