"""Opens histories of others: text, plain or gzipped, one buffer at a time; folders and binary files by bytes."""

from __future__ import annotations

import gzip
import io
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO, Final, TextIO, cast

from outlast.errors import HistoryError
from outlast.history.formats.limits import check_deadline, current_limits
from outlast.text_encoding import HEAD_BYTES, SAVE_AS_UTF8, detect_encoding

_GZIP: Final = b"\x1f\x8b"
_GZIP_RATIO_MAX: Final = 1032
"""The most that deflate can compress."""
_BUFFER_BYTES: Final = 1 << 18


@contextmanager
def unreadable(file: str | None) -> Iterator[None]:
    """Raise HistoryError, naming the file, for what an operating system or a codec says of it within the block."""
    try:
        yield
    except UnicodeDecodeError as error:
        raise HistoryError(
            f"not a text file: {error.reason} at byte {error.start}", file=file, hint=SAVE_AS_UTF8
        ) from None
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        raise HistoryError(f"truncated or invalid gzip file: {error}", file=file) from None
    except RecursionError:
        raise HistoryError("values are nested too deeply", file=file) from None
    except OSError as error:
        raise HistoryError(f"cannot read the file: {error.strerror or error}", file=file) from None


def open_bytes(path: Path) -> BinaryIO:
    """Return the bytes of a file, of what a gzipped one holds. To be used within ``unreadable``.

    Raises HistoryError for a file beyond the size limit, before any of it is parsed.
    """
    with path.open("rb") as head:
        packed = head.read(2) == _GZIP
    limits, size = current_limits(), path.stat().st_size
    if not packed:
        limits.count(str(path), size)
    elif limits.max_bytes is not None and size * _GZIP_RATIO_MAX > limits.max_bytes:
        # The size in a gzip trailer is modulo 4 GiB and of the last member only, so count.
        with _LimitedFile(gzip.open(path), str(path)) as stream:
            buffer = bytearray(_BUFFER_BYTES)
            while stream.readinto(buffer):
                pass
    opened = gzip.open(path) if packed else path.open("rb")  # noqa: SIM115 - the caller closes it
    return cast("BinaryIO", io.BufferedReader(_LimitedFile(opened, str(path)), _BUFFER_BYTES))


@contextmanager
def open_text(path: Path) -> Iterator[TextIO]:
    """Open the text of a file, of what a gzipped one holds. To be used within ``unreadable``."""
    with open_bytes(path) as raw, io.TextIOWrapper(raw, encoding=_encoding(raw)) as stream:
        try:
            yield stream
        except UnicodeDecodeError as error:
            error.start += raw.tell() - len(error.object)  # it counts from the start of the last buffer
            raise


def _encoding(raw: BinaryIO) -> str:
    return detect_encoding(cast("io.BufferedReader", raw).peek(HEAD_BYTES))


class _LimitedFile(io.RawIOBase):
    """A file that enforces the limits of reading at every read."""

    def __init__(self, stream: io.BufferedIOBase, file: str) -> None:
        self._stream, self._file, self._limits = stream, file, current_limits()

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        return self._stream.seek(offset, whence)

    def readinto(self, buffer: Any) -> int:
        check_deadline()
        count = self._stream.readinto(buffer)
        self._limits.count(self._file, self._stream.tell())
        return count

    def close(self) -> None:
        self._stream.close()
        super().close()
