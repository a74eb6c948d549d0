"""Opens other tools' history files, plain or gzipped, as buffered text or bytes, and enforces the read limits."""

from __future__ import annotations

import gzip
import io
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO, Final, TextIO, cast

from outlast._internal.base.errors import HistoryError
from outlast._internal.base.text_encoding import HEAD_BYTES, SAVE_AS_UTF8, detect_encoding
from outlast._internal.results.history.formats.limits import check_deadline, current_limits

_GZIP: Final = b"\x1f\x8b"
_GZIP_RATIO_MAX: Final = 1032
"""The highest compression ratio that deflate can achieve."""
_BUFFER_BYTES: Final = 1 << 18


@contextmanager
def unreadable(file: str | None) -> Iterator[None]:
    """Convert operating system, decoding and gzip errors within the block to a HistoryError that names the file."""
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
    """Open a file for reading bytes, and decompress it if it is gzipped. Call this within ``unreadable``.

    Raises:
        HistoryError: The file exceeds the size limit. This is detected before any of it is parsed.
    """
    with path.open("rb") as head:
        packed = head.read(2) == _GZIP
    limits, size = current_limits(), path.stat().st_size
    if not packed:
        limits.count(str(path), size)
    elif limits.max_bytes is not None and size * _GZIP_RATIO_MAX > limits.max_bytes:
        # The size in a gzip trailer is modulo 4 GiB and covers only the last member, so count the
        # decompressed bytes instead.
        with _LimitedFile(gzip.open(path), str(path)) as stream:
            buffer = bytearray(_BUFFER_BYTES)
            while stream.readinto(buffer):
                pass
    opened = gzip.open(path) if packed else path.open("rb")  # noqa: SIM115 - the caller closes it
    return cast("BinaryIO", io.BufferedReader(_LimitedFile(opened, str(path)), _BUFFER_BYTES))


@contextmanager
def open_text(path: Path) -> Iterator[TextIO]:
    """Open a file for reading text, and decompress it if it is gzipped. Call this within ``unreadable``."""
    with open_bytes(path) as raw, io.TextIOWrapper(raw, encoding=_encoding(raw)) as stream:
        try:
            yield stream
        except UnicodeDecodeError as error:
            # make the offset relative to the file, not the buffer
            error.start += raw.tell() - len(error.object)
            raise


def _encoding(raw: BinaryIO) -> str:
    return detect_encoding(cast("io.BufferedReader", raw).peek(HEAD_BYTES))


class _LimitedFile(io.RawIOBase):
    """A file that checks the deadline and the size limit on every read."""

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
