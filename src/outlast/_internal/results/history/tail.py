"""The tail file: a memory-mapped file in which a workload's worker process records its newest operations.

A write to mapped memory is in the page cache at once, so SIGKILL never loses anything that was written. Only
a crash of the machine itself would.

The file consists of a header page and a double buffer of two *halves*. Each half has a generation number, a table
of fixed-width rows (one per operation, in order of invocation) and a heap of payloads. The writer fills one half.
When that is full, the writer moves the few open operations to the other half and *seals* the full one: its
completed operations become batch number ``generation`` of the Arrow stream next to the tail.

A reader applies these rules, which count every operation exactly once wherever the writer was stopped:

- If a half's generation is at most the number of batches in the stream, the half is sealed and is ignored.
- Otherwise, its completed operations count.
- Open operations count only in the newest generation, because those of older halves were moved there.

A row's fields are written in order, and the last one makes the event valid. That is ``invoke_ns`` for the
invocation, and ``tag`` for the completion. A tag of 0 means that the operation is still open.
"""

from __future__ import annotations

import mmap
import os
import struct
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.op import NONE

TAIL_FILE: Final = "tail.bin"
OPS_FILE: Final = "ops.arrow"
NAMES_FILE: Final = "names.jsonl"

ROW: Final = np.dtype(
    [
        ("key", "<i8"),
        ("value", "<i8"),
        ("client", "<i4"),
        ("f", "<i4"),
        ("invoke_ns", "<i8"),
        ("lsn", "<i8"),
        ("complete_ns", "<i8"),
        ("tag", "<i4"),
        ("unused", "<i4"),
    ]
)
ROW_BYTES: Final = ROW.itemsize
VALUE_AT: Final = 8
COMPLETION_AT: Final = 32
pack_key: Final = struct.Struct("<q").pack_into
pack_value: Final = struct.Struct("<q").pack_into
pack_invocation: Final = struct.Struct("<qiiq").pack_into  # value, client, f, invoke_ns
pack_completion: Final = struct.Struct("<qqi").pack_into  # lsn, complete_ns, tag

HALF_ROWS: Final = 16384
HALF_HEAP_BYTES: Final = 1 << 20

_MAGIC: Final = b"HFTAIL01"
_PAGE: Final = 4096
_HEADER: Final = struct.Struct("<8sIIq")  # magic, rows per half, heap bytes per half, first process
_TOTALS_AT: Final = 64
_TOTALS_WORDS: Final = 8
_HALF_HEADER_BYTES: Final = 64
_ENTRY: Final = struct.Struct("<II")

Bytes = npt.NDArray[np.uint8]
Words = npt.NDArray[np.int64]
Rows = npt.NDArray[Any]
"""A structured numpy array whose dtype is ``ROW``."""


@dataclass(frozen=True, slots=True)
class Half:
    """NumPy views of one half of the tail file's double buffer, which holds a worker's newest operations.

    Attributes:
        state: Two integers: the half's generation (its sequence number), and the number of heap bytes in use.
        rows: One row per operation.
        heap: The operations' JSON payloads.
    """

    state: Words
    rows: Rows
    heap: Bytes

    def clear(self) -> None:
        """Empty this half of the double buffer. Its generation is set to 0 first, so that readers ignore the half."""
        self.state[0] = 0
        self.rows.view(np.uint8)[:] = 0
        self.rows["key"] = NONE
        self.state[1] = 0

    def attach(self, row: int, text: bytes) -> bool:
        """Append a row's payload to this half's heap. Return False if there is no room."""
        used = int(self.state[1])
        end = used + _ENTRY.size + len(text)
        if end > len(self.heap):
            return False
        _ENTRY.pack_into(self.heap.data, used, row, len(text))
        self.heap[used + _ENTRY.size : end] = np.frombuffer(text, dtype=np.uint8)
        self.state[1] = end
        return True

    def payloads(self) -> dict[int, bytes]:
        """Return the payloads by row. If a row has several, the last one wins."""
        texts: dict[int, bytes] = {}
        at, used = 0, int(self.state[1])
        while at < used:
            row, length = _ENTRY.unpack_from(self.heap.data, at)
            at += _ENTRY.size
            texts[row] = self.heap[at : at + length].tobytes()
            at += length
        return texts


@dataclass(frozen=True, slots=True)
class Tail:
    """NumPy views of a tail file, the memory-mapped double buffer that holds a worker's newest operations.

    Attributes:
        first_process: Client i in the rows is process ``first_process + i`` in the history.
        sealed: A one-element array. It holds the generation (sequence number) of the newest buffer half whose
            operations are counted in ``totals``.
        totals: The running totals. A row holds the number of operations for each ``Outcome``, and ends with the
            time of the latest acknowledgement in ns. There are two rows, which are written alternately, so that row
            ``sealed % 2`` is always complete.
    """

    first_process: int
    sealed: Words
    totals: Words
    halves: tuple[Half, Half]

    def generations(self) -> tuple[int, int, int]:
        """Return the generations of the newest half counted in ``totals``, of half 0 and of half 1."""
        return int(self.sealed[0]), int(self.halves[0].state[0]), int(self.halves[1].state[0])

    def seal(self, generation: int, outcomes: npt.NDArray[np.int64], last_ack_ns: int) -> None:
        """Update ``totals`` after a full half of the buffer has been flushed.

        Args:
            generation: The sequence number of that half.
            outcomes: The number of its operations that had each ``Outcome``.
            last_ack_ns: The time of its latest acknowledgement.
        """
        before, after = self.totals[(generation - 1) % 2], self.totals[generation % 2]
        after[: len(outcomes)] = before[: len(outcomes)] + outcomes
        after[-1] = max(int(before[-1]), last_ack_ns)
        self.sealed[0] = generation


def _views(data: Bytes, rows: int, heap_bytes: int, first_process: int) -> Tail:
    half_bytes = _HALF_HEADER_BYTES + rows * ROW_BYTES + heap_bytes
    halves = []
    for start in (_PAGE, _PAGE + half_bytes):
        table = start + _HALF_HEADER_BYTES
        heap = table + rows * ROW_BYTES
        halves.append(
            Half(
                state=data[start : start + 16].view(np.int64),
                rows=data[table:heap].view(ROW),
                heap=data[heap : start + half_bytes],
            )
        )
    totals = data[_TOTALS_AT : _TOTALS_AT + 8 * (1 + 2 * _TOTALS_WORDS)].view(np.int64)
    return Tail(first_process, totals[:1], totals[1:].reshape(2, _TOTALS_WORDS), (halves[0], halves[1]))


def create_tail(path: Path, rows: int, heap_bytes: int, first_process: int) -> Tail:
    """Create a tail file and map it for writing. Raises OSError.

    The disk space is allocated up front, because writing to a hole in a mapped file kills the process if the
    disk is full. The file is renamed into place after its header is complete, so readers never see a partial
    header.

    Args:
        rows: The number of rows in each half of the double buffer.
        heap_bytes: The size of each half's heap. It must be a multiple of 8.
    """
    size = _PAGE + 2 * (_HALF_HEADER_BYTES + rows * ROW_BYTES + heap_bytes)
    new = path.with_name(f"{path.name}.new")
    fd = os.open(new, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o644)
    try:
        os.posix_fallocate(fd, 0, size)
        data = np.frombuffer(mmap.mmap(fd, size), dtype=np.uint8)
    finally:
        os.close(fd)
    tail = _views(data, rows, heap_bytes, first_process)
    tail.halves[0].clear()
    tail.halves[0].state[0] = 1
    _HEADER.pack_into(data.data, 0, _MAGIC, rows, heap_bytes, first_process)
    new.rename(path)
    return tail


def open_tail(path: Path) -> Tail | None:
    """Map a tail file for reading. Return None if its writer has not created it.

    The views keep changing while the writer is running.

    Raises:
        HistoryError: The file is not a valid tail.
    """
    size = path.stat().st_size if path.exists() else 0
    if size == 0:
        return None
    with path.open("rb") as file:
        data = np.frombuffer(mmap.mmap(file.fileno(), size, prot=mmap.PROT_READ), dtype=np.uint8)
    if size < _PAGE:
        raise HistoryError("not a valid recording tail file", file=str(path))
    magic, rows, heap_bytes, first_process = _HEADER.unpack_from(data.data, 0)
    if magic == bytes(len(_MAGIC)):
        return None
    if magic != _MAGIC or size != _PAGE + 2 * (_HALF_HEADER_BYTES + rows * ROW_BYTES + heap_bytes):
        raise HistoryError(
            "not a valid recording tail file, or it was written by an unsupported version", file=str(path)
        )
    return _views(data, rows, heap_bytes, first_process)
