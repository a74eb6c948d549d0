"""Reads the lines of a SQL file, or of the SQL that pg_restore generates from an archive."""

from __future__ import annotations

import contextlib
import gzip
import io
import os
import shutil
import subprocess
import tempfile
import threading
import zlib
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.input_copies import INPUT_COPIES
from outlast._internal.base.text_encoding import SAVE_AS_UTF8, detect_encoding
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.builds.install import NEWEST_MAJOR, installed

FILE_TIMEOUT_S: Final = 3600.0
_LIST_TIMEOUT_S: Final = 60.0
_HEAD_BYTES: Final = 512
_GZIP: Final = b"\x1f\x8b"
_PACKED: Final = (b"\x28\xb5\x2f\xfd", b"\x04\x22\x4d\x18", b"\xfd7zXZ", b"BZh", b"PK\x03\x04")
"""The magic numbers of zstd, LZ4, xz, bzip2 and zip files."""
_EXPECTED: Final = "specify a SQL file, which may be gzipped, or a pg_dump archive"


@dataclass(frozen=True, slots=True)
class DataFile:
    """A SQL file or pg_dump archive that the ``data`` setting lists. ``encoding`` is None for an archive."""

    path: Path
    encoding: str | None = None
    is_gzipped: bool = False

    @classmethod
    def at(cls, path: Path) -> DataFile:
        """Return the data file at ``path``, with its format detected from its contents. Raises ConfigError."""
        file = cls(path)
        path = file._source
        with file._reading():
            if path.is_dir():
                if not (path / "toc.dat").is_file():
                    raise file.error(
                        "this directory is not a pg_dump archive, because it has no toc.dat",
                        hint="list SQL files in the order to load them, as in data=[schema.sql, rows.sql]",
                    )
                return file
            if path.exists() and not path.is_file():
                raise file.error("the path is not a regular file", hint=_EXPECTED)
            with path.open("rb") as plain:
                head = plain.read(_HEAD_BYTES)
            if is_gzipped := head.startswith(_GZIP):
                with gzip.open(path) as unpacked:
                    head = unpacked.read(_HEAD_BYTES)
        is_archive = head.startswith(b"PGDMP") or head[257:263] == b"ustar\0" or head[257:265] == b"ustar  \0"
        if head.startswith((_GZIP, *_PACKED)) or (is_archive and is_gzipped):
            raise file.error("the file must be decompressed first", hint=_EXPECTED)
        return file if is_archive else cls(file.path, detect_encoding(head), is_gzipped)

    @property
    def _source(self) -> Path:
        """Where to read the file. Messages use ``path``, which is the name that the user knows."""
        return INPUT_COPIES.locate(self.path)

    def place(self, line: int) -> str:
        """Return the location of a line, for use in a message."""
        if self.encoding is None:
            return f"{self.path} (line {line} of pg_restore --create -f -)"
        return f"{self.path}:{line}"

    def error(self, message: str, line: int | None = None, *, hint: str | None = None) -> ConfigError:
        """Return an error about the file, or one of its lines."""
        if line is not None and self.encoding is None:
            return ConfigError(message, file=self.place(line), hint=hint)
        return ConfigError(message, file=str(self.path), line=line, hint=hint)

    @contextlib.contextmanager
    def lines(self) -> Iterator[Iterator[str]]:
        """Provide an iterator over the lines of SQL, with their line endings. Raises ConfigError.

        Bytes that are not valid UTF-8 become surrogate escapes, which the function ``raw`` converts back.
        """
        lines = self._restored() if self.encoding is None else self._plain()
        with contextlib.closing(lines):
            yield lines

    def _plain(self) -> Generator[str]:
        with (
            self._reading(),
            gzip.open(self._source) if self.is_gzipped else self._source.open("rb") as opened,
            io.TextIOWrapper(opened, self.encoding, "surrogateescape", newline="") as text,
        ):
            yield from text

    def _restored(self) -> Generator[str]:
        # Without --dbname, pg_restore prints the SQL and connects to no server. The SQL includes the database's own
        # settings only with --create.
        argv = [self._pg_restore(), "--create", "--file=-", str(self._source)]
        with (
            self._reading(),
            tempfile.TemporaryFile() as errors,
            subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors
            ) as process,
        ):
            assert process.stdout is not None
            limit = threading.Timer(scaled(FILE_TIMEOUT_S), process.kill)
            limit.daemon = True
            limit.start()
            try:
                with io.TextIOWrapper(process.stdout, "utf-8", "surrogateescape", newline="") as text:
                    yield from text
                if code := process.wait():
                    errors.seek(0)
                    reason = errors.read(1000).decode(errors="replace").strip()
                    raise self.error(
                        reason or f"pg_restore exited with status {code}", hint="dump the database again"
                    )
            finally:
                limit.cancel()
                process.kill()

    def _pg_restore(self) -> str:
        """Return an installed pg_restore that supports the archive's version and compression."""
        clients = sorted(Path("/usr/lib/postgresql").glob("*/bin/pg_restore"), reverse=True)
        known = [*(build.program("pg_restore") for build in installed()), "pg_restore", *map(str, clients)]
        reasons = []
        for program in dict.fromkeys(filter(None, map(shutil.which, known))):
            with self._reading():
                done = subprocess.run(
                    [program, "--list", str(self._source)],
                    capture_output=True,
                    env=os.environ | {"LC_ALL": "C"},
                    timeout=scaled(_LIST_TIMEOUT_S),
                    check=False,
                )
            if not done.returncode and b"pg_restore: warning" not in done.stderr:
                return program
            reasons.append(done.stderr.decode(errors="replace").strip().partition("\n")[0])
        raise self.error(
            f"cannot read the archive: {reasons[0] if reasons else 'pg_restore is not installed'}",
            hint=f"if it uses LZ4 or zstd, run: outlast install postgresql {NEWEST_MAJOR}; if a newer pg_dump wrote "
            "it, install that version; otherwise dump the database again",
        )

    @contextlib.contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except UnicodeError as error:
            raise self.error(f"the file is not valid {self.encoding}", hint=SAVE_AS_UTF8) from error
        except (OSError, EOFError, zlib.error, subprocess.TimeoutExpired) as error:
            hint = (
                "list several files as in data=[schema.sql, rows.sql]"
                if {",", "*"} & set(str(self.path))
                else None
            )
            reason = getattr(error, "strerror", None) or error
            raise self.error(f"cannot read the data file: {reason}", hint=hint or _EXPECTED) from error


def raw(text: str) -> bytes:
    """Encode text from a data file for the server, restoring any bytes that were not valid UTF-8."""
    return text.encode(errors="surrogateescape")


def stamp(path: str) -> tuple[int, ...]:
    """Return a value that changes when the file, or the pg_dump directory, at ``path`` is rewritten or removed."""
    source = INPUT_COPIES.locate(Path(path))
    try:
        status = (source / "toc.dat" if source.is_dir() else source).stat()
    except OSError:
        return ()
    return status.st_ino, status.st_size, status.st_mtime_ns
