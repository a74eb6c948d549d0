"""Records the operations of one worker process, with low overhead and without losing any on SIGKILL.

A plain operation costs two ``pack_into`` calls into mapped memory (see ``tail.py``), plus its share of writing a
batch to an Arrow IPC stream. Memory use therefore stays bounded however long the run is. The fields that
rarely change (outcome, node, timeline and error) are stored together as one small number, a *tag*. A tag's
definition is written to its file before the tag is used.

    folder/names.jsonl   The functions and tags.
    folder/tail.bin      The newest operations.
    folder/ops.arrow     All older operations, in batches.
"""

from __future__ import annotations

import json
import os
import struct
from contextlib import nullcontext, suppress
from pathlib import Path
from types import TracebackType
from typing import Final

import nanoarrow as na
import numpy as np
from nanoarrow.ipc import StreamWriter

from outlast._internal.base.errors import HarnessError, HistoryError
from outlast._internal.results.history import arrow
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.tail import (
    COMPLETION_AT,
    HALF_HEAP_BYTES,
    HALF_ROWS,
    NAMES_FILE,
    OPS_FILE,
    ROW_BYTES,
    TAIL_FILE,
    VALUE_AT,
    Rows,
    create_tail,
    pack_completion,
    pack_invocation,
    pack_key,
    pack_value,
)

ROW_COLUMNS: Final = ("client", "f", "key", "value", "invoke_ns", "complete_ns", "lsn", "tag")
COLUMNS: Final = ("process", *ROW_COLUMNS[1:])
SCHEMA: Final = na.c_schema(
    na.struct(
        {name: arrow.TYPES["int32" if name in ("process", "f", "tag") else "int64"] for name in COLUMNS}
        | {"payload": arrow.TEXT}
    )
)
ERROR_CHARS_MAX: Final = 200
TAGS_MAX: Final = 4096
_OPEN: Final = len(Outcome)


class Recorder:
    """Writes one worker's recording. Each client can have one open operation at a time.

    Creating a recorder reserves about 4 MiB of disk space.

    Args:
        folder: The directory to create. It must not exist.
        clients: The number of clients. Client i is process ``first_process + i`` in the history.

    Raises:
        HistoryError: The recording cannot be created. The error names the directory.
    """

    __slots__ = (
        "_completions",
        "_failed",
        "_functions",
        "_half",
        "_names_fd",
        "_open_rows",
        "_outcomes",
        "_row",
        "_sink",
        "_table",
        "_tags",
        "_tail",
        "_values",
        "_writer",
        "folder",
    )

    _row: int

    def __init__(
        self,
        folder: Path,
        *,
        clients: int,
        first_process: int = 0,
        half_rows: int = HALF_ROWS,
        heap_bytes: int = HALF_HEAP_BYTES,
    ) -> None:
        if half_rows <= clients:
            raise HarnessError(
                f"a recorder buffer of {half_rows} rows cannot hold {clients} concurrent operations"
            )
        self.folder = folder
        try:
            folder.mkdir(parents=True)
            self._names_fd = os.open(
                folder / NAMES_FILE, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644
            )
            self._tail = create_tail(folder / TAIL_FILE, half_rows, heap_bytes, first_process)
            self._sink = (folder / OPS_FILE).open("wb")
            self._writer = StreamWriter.from_writable(self._sink)
        except OSError as error:
            raise HistoryError(
                f"cannot create the recording: {error.strerror or error}", file=str(folder)
            ) from error
        self._functions: dict[str, int] = {}
        self._tags: dict[tuple[int, str, int, str], int] = {}
        self._outcomes: list[int] = [_OPEN]
        self._open_rows = [-1] * clients
        self._failed = False
        self._write_to(0, row=0)

    def function(self, name: str) -> int:
        """Return the code of a function name, for use with ``invoke``."""
        code = self._functions.get(name)
        if code is None:
            code = len(self._functions)
            self._note({"f": name})
            self._functions[name] = code
        return code

    def tag(self, outcome: Outcome, node: str = "", timeline: int = 0, error: str = "") -> int:
        """Return the *tag* for ``complete``: a small integer that encodes an outcome, node, timeline and error.

        Args:
            node: The node that answered, or "" if it is unknown.
            timeline: That node's timeline, or 0 if it is unknown.
            error: The error text, which is truncated to ``ERROR_CHARS_MAX`` characters. Once there are
                ``TAGS_MAX`` tags, a new error is recorded as "other error", so that memory use stays bounded.
        """
        known = (int(outcome), node, timeline, error[:ERROR_CHARS_MAX])
        code = self._tags.get(known)
        if code is None:
            if len(self._tags) >= TAGS_MAX and error not in ("", "other error"):
                return self.tag(outcome, node, timeline, "other error")
            code = len(self._outcomes)
            self._note({"tag": [*known]})
            self._outcomes.append(int(outcome))
            self._tags[known] = code
        return code

    def _note(self, line: dict[str, str | list[int | str]]) -> None:
        try:
            os.write(self._names_fd, (json.dumps(line) + "\n").encode())
        except OSError as error:
            raise HistoryError(
                f"cannot write the recording: {error}", file=str(self.folder / NAMES_FILE)
            ) from error

    def invoke(self, client: int, f: int, value: int, at_ns: int, key: int | None = None) -> None:
        """Record that a client is about to send an operation.

        Args:
            client: The client's index, from 0 to ``clients - 1``.
            at_ns: The monotonic time. It must be above 0.
        """
        row = self._row
        try:
            if key is not None:
                pack_key(self._table, row, key)
            pack_invocation(self._values, row, value, client, f, at_ns)
        # The active half of the double buffer is full. Catching this error avoids a bounds check on every call.
        except struct.error:
            if row < len(self._table):
                raise
            self._seal()
            self.invoke(client, f, value, at_ns, key)
            return
        self._open_rows[client] = row
        self._row = row + ROW_BYTES

    def complete(self, client: int, tag: int, lsn: int, at_ns: int) -> None:
        """Record the completion of the client's open operation. An ``lsn`` of 0 means that it is unknown."""
        pack_completion(self._completions, self._open_rows[client], lsn, at_ns, tag)

    def answer(self, client: int, value: int) -> None:
        """Set the value of the client's open operation to the integer that it read. Call this before ``complete``."""
        pack_value(self._values, self._open_rows[client], value)

    def attach(self, client: int, payload: str) -> None:
        """Attach a JSON payload to the client's open operation, replacing any earlier one.

        Raises:
            HarnessError: The payload does not fit in the recorder's payload buffer.
        """
        text = payload.encode()
        if self._attach(client, text):
            return
        self._seal()
        if not self._attach(client, text):
            raise HarnessError(f"a payload of {len(text)} bytes does not fit in the recorder's buffer")

    def _attach(self, client: int, text: bytes) -> bool:
        return self._tail.halves[self._half].attach(self._open_rows[client] // ROW_BYTES, text)

    def close(self) -> None:
        """Flush all completed operations and close the files. Operations that are still open stay open forever."""
        if not self._failed:
            self._seal()
            self._writer.close()
        # If an earlier write failed, closing the file retries that write. Ignore the repeated error.
        with suppress(OSError) if self._failed else nullcontext():
            self._sink.close()
        os.close(self._names_fd)

    def __enter__(self) -> Recorder:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _write_to(self, half: int, *, row: int) -> None:
        table = self._tail.halves[half].rows.view(np.uint8).data
        self._half = half
        self._table, self._values, self._completions = table, table[VALUE_AT:], table[COMPLETION_AT:]
        self._row = row

    def _seal(self) -> None:
        """Switch to the other half of the double buffer, and write the completed operations to the stream as a batch.

        The open operations are first copied to the other half. The order of these steps matters: at whichever point
        the process is killed, a reader that follows the rules in ``tail.py`` must find every operation exactly
        once.
        """
        full, fresh = self._tail.halves[self._half], self._tail.halves[1 - self._half]
        used = full.rows[: self._row // ROW_BYTES]
        payloads = full.payloads()
        open_rows = np.flatnonzero(used["tag"] == 0)
        fresh.clear()
        fresh.rows[: len(open_rows)] = used[open_rows]
        for new_row, old_row in enumerate(open_rows.tolist()):
            self._open_rows[int(used["client"][old_row])] = new_row * ROW_BYTES
            if old_row in payloads:
                fresh.attach(new_row, payloads[old_row])
        generation = int(full.state[0])
        fresh.state[0] = generation + 1
        self._write_to(1 - self._half, row=len(open_rows) * ROW_BYTES)
        self._write_batch(used, payloads)
        self._count(used, generation)

    def _write_batch(self, used: Rows, payloads: dict[int, bytes]) -> None:
        rows = np.flatnonzero(used["tag"])
        columns = {name: used[name][rows] for name in ROW_COLUMNS}
        process = columns.pop("client") + self._tail.first_process
        arrays = [arrow.numbers(column) for column in (process.astype(np.int32), *columns.values())]
        texts = (payloads.get(row) for row in rows.tolist())
        arrays.append(arrow.texts(texts) if payloads else arrow.null_texts(len(rows)))
        try:
            self._writer.write_array(na.c_array_from_buffers(SCHEMA, len(rows), [None], children=arrays))
            self._sink.flush()
        except (OSError, RuntimeError) as error:  # nanoarrow raises RuntimeError, even for a full disk
            # Stop writing. Readers identify a batch by its position in the stream, so no batch may follow a missing
            # one. Both halves of the double buffer are left intact, so that their operations can still be read.
            self._failed = True
            raise HistoryError(
                f"cannot write the recording: {error}", file=str(self.folder / OPS_FILE)
            ) from error

    def _count(self, used: Rows, generation: int) -> None:
        """Add the operations that were just flushed to the running totals that ``live_counts`` reads."""
        outcome = np.array(self._outcomes, dtype=np.int64)[used["tag"]]
        acks = used["complete_ns"][outcome == Outcome.OK]
        by_outcome = np.bincount(outcome, minlength=_OPEN + 1)[:_OPEN]
        self._tail.seal(generation, by_outcome, int(acks.max(initial=0)))
