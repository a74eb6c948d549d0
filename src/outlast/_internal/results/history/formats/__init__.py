"""Reads histories in any registered format.

``BUILT_IN`` lists the formats that are not specific to one database system.
"""

from __future__ import annotations

import io
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.base.former_name import current_format
from outlast._internal.base.gc_pause import pause_gc
from outlast._internal.results.history.formats.cobra import read_cobra
from outlast._internal.results.history.formats.dbcop import read_dbcop
from outlast._internal.results.history.formats.definition import (
    FORMAT_DEFINITIONS,
    FormatDefinition,
    format_names,
)
from outlast._internal.results.history.formats.fast_events import read_events
from outlast._internal.results.history.formats.files import open_text, unreadable
from outlast._internal.results.history.formats.guess import guess_format, guess_text_format
from outlast._internal.results.history.formats.jepsen_edn import EDN
from outlast._internal.results.history.formats.jepsen_store import store_history
from outlast._internal.results.history.formats.jepsen_txt import read_jepsen_txt
from outlast._internal.results.history.formats.json_history import JSON_EVENTS
from outlast._internal.results.history.formats.limits import DEFAULT_MAX_BYTES, limited
from outlast._internal.results.history.formats.plume import read_plume
from outlast._internal.results.history.formats.porcupine import read_porcupine_kv
from outlast._internal.results.history.history import History

__all__ = ["FORMATS", "MODEL_OF", "guess_format", "read_history", "read_history_text"]

BUILT_IN: Final = (
    FormatDefinition("outlast", read_path=lambda path, _: _read_store(path).ops, rank=1),
    FormatDefinition("jepsen-edn", lambda stream, file: read_events(stream, file, EDN), rank=2),
    FormatDefinition("jepsen-txt", read_jepsen_txt, rank=3),
    FormatDefinition("json", lambda stream, file: read_events(stream, file, JSON_EVENTS), rank=4),
    FormatDefinition(
        "porcupine-kv", lambda stream, file: read_porcupine_kv(stream.read(), file), model="kv", rank=6
    ),
    FormatDefinition("plume", read_plume, model="rw-register", rank=7),
    FormatDefinition("dbcop", read_path=lambda path, _: read_dbcop(path), model="rw-register", rank=9),
    FormatDefinition("cobra", read_path=lambda path, _: read_cobra(path), model="rw-register", rank=10),
)

if TYPE_CHECKING:
    FORMATS: tuple[str, ...]
    MODEL_OF: Mapping[str, str]
else:

    def __getattr__(name):
        """Provide the module attributes ``FORMATS`` and ``MODEL_OF`` on demand.

        ``FORMATS`` holds the names of all formats. ``MODEL_OF`` maps a format to the model against which its
        histories are checked, for the formats that imply one.
        """
        if name == "FORMATS":
            return format_names()
        if name == "MODEL_OF":
            return {each.name: each.model for each in FORMAT_DEFINITIONS.values() if each.model}
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def read_history(
    path: str | Path,
    format: str | None = None,
    *,
    model: str | None = None,
    deadline: int | None = None,
    max_bytes: int | None = DEFAULT_MAX_BYTES,
) -> History:
    """Read a history from a file, which may be gzipped, or from a directory.

    If another tool recorded the history, the result contains only the clients' operations.

    Args:
        format: One of ``FORMATS``, or None to detect the format.
        model: The model against which the history will be checked. It matters only for a format whose reader can
            adapt the history to the model.
        deadline: The monotonic time, in ns, by which reading must finish, or None for no limit.
        max_bytes: The limit on the uncompressed size of a history from another tool, or None for no limit.

    Raises:
        HistoryError: The file is unreadable, invalid or too large. The error gives the position, if known.
        ReadingTimeoutError: The deadline has passed.
    """
    path = Path(path)
    format = current_format(format)
    format = guess_format(path) if format is None else format
    definition = _definition(format)
    if format == "outlast":
        return _read_store(path)
    with pause_gc(), limited(deadline, max_bytes), unreadable(str(path)):
        if definition.read_path:
            return History(ops=definition.read_path(path, model))
        assert definition.read_text
        if path.is_dir():
            path = store_history(path, format) or path
        with open_text(path) as stream:
            ops = definition.read_text(stream, str(path))
        if not len(ops):
            _refuse_blank(path)
        return History(ops=ops)


def read_history_text(
    text: str, format: str | None = None, *, deadline: int | None = None
) -> tuple[History, str]:
    """Read a history from a string, and return it together with its format.

    This raises the same errors as ``read_history``, and HistoryError for a format that is not text.
    """
    format = guess_text_format(text) if format is None else format
    if (read := _definition(format).read_text) is None:
        raise HistoryError(
            f"the {format} format must be read from a file, not from a string",
            hint="pass the path of the file",
        )
    with pause_gc(), limited(deadline, None), unreadable(None):
        return History(ops=read(io.StringIO(text), None)), format


def _refuse_blank(path: Path) -> None:
    """Raise HistoryError if the file is blank. A blank file suggests that the recording program failed."""
    with open_text(path) as stream:
        if not stream.read(1 << 16).strip():
            hint = "check that the program that writes this file ran successfully"
            raise HistoryError("the history is empty", file=str(path), hint=hint)


def _definition(format: str) -> FormatDefinition:
    if format not in FORMAT_DEFINITIONS:
        raise HistoryError(f"unknown format {format}", hint=f"choose one of: {', '.join(format_names())}")
    return FORMAT_DEFINITIONS[format]


def _read_store(path: Path) -> History:
    # Import the store late. It needs Arrow, which takes 50 ms to import and which other formats do not need.
    from importlib import import_module

    load: Callable[[Path], tuple[History, object]] = import_module(
        "outlast._internal.results.history.store"
    ).load_run
    return load(path)[0]
