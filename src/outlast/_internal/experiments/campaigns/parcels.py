"""Moves a run between machines: its inputs go out as a parcel, and everything that it stored comes back.

The functions are called in the order of their definition. A parcel holds passwords, so it is never in a named file
on a disk.
"""

from __future__ import annotations

import asyncio
import io
import json
import os
import tempfile
import zipfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.experiments.campaigns.executor import run_module
from outlast._internal.experiments.campaigns.memory_directory import MemoryDirectory, create_memory_directory
from outlast._internal.experiments.campaigns.outcome import RunEnd

_MODULE: Final = "outlast._internal.frontends.cli.remote_run"
PARCEL: Final = "parcel"
STORES: Final = "runs"
_FAILED_STARTS: Final = "failed-starts"


@dataclass(frozen=True, slots=True)
class RemoteResult:
    """The result of a run on another machine.

    Attributes:
        directory: Where the run stored its results on that machine.
        archive: A zip archive of that directory, or b"" if the run stored nothing.
    """

    end: RunEnd
    directory: str = ""
    archive: bytes = b""


async def pack_run(arguments: Sequence[str]) -> bytes | RunEnd:
    """Return the parcel for ``outlast ARGUMENTS``, or the command's error if its inputs cannot be read or sent."""
    with tempfile.TemporaryFile() as file, tempfile.TemporaryDirectory(prefix="outlast-pack-") as scratch:
        end = await run_module([_MODULE, "pack", _path_of(file), "-q", *arguments, "--json"], Path(scratch))
        return end if end.code else file.read()


async def run_parcel(parcel: bytes) -> RemoteResult:
    """Run a parcel on this machine, with its files and labs in a directory that exists only in memory."""
    try:
        async with create_memory_directory() as directory:
            return await _run_in(directory, parcel)
    except UnavailableError as error:
        return RemoteResult(
            RunEnd(error.exit_code, {"error": {"message": error.message, "hint": error.hint}})
        )


def store_result(result: RemoteResult, directory: Path) -> RunEnd:
    """Unpack what a remote run stored into a new directory, and return its result with the new paths."""
    if not result.archive:
        return result.end
    directory.mkdir(mode=0o700, parents=True)
    with zipfile.ZipFile(io.BytesIO(result.archive)) as archive:
        for member in archive.infolist():
            mode = member.external_attr >> 16 & 0o777
            Path(archive.extract(member, directory)).chmod(mode)
    return _with_new_path(result.end, result.directory, directory)


async def _run_in(directory: MemoryDirectory, parcel: bytes) -> RemoteResult:
    inside, outside = directory.inside, directory.outside
    await asyncio.to_thread((outside / PARCEL).write_bytes, parcel)
    end = await run_module([_MODULE, "run", str(inside)], outside / STORES, directory.enter)
    end = _with_new_path(end, outside / STORES, inside / STORES)  # as in the report of a run that crashed
    if (outside / _FAILED_STARTS).exists():
        (outside / _FAILED_STARTS).rename(outside / STORES / _FAILED_STARTS)
        end = _with_new_path(end, inside / _FAILED_STARTS, inside / STORES / _FAILED_STARTS)
    if not (outside / STORES).exists():
        return RemoteResult(end)
    return RemoteResult(end, str(inside / STORES), await asyncio.to_thread(_zip_directory, outside / STORES))


def _with_new_path(end: RunEnd, old: Path | str, new: Path) -> RunEnd:
    old_text = json.dumps(str(old))[1:-1]
    new_text = json.dumps(str(new))[1:-1]
    return replace(end, document=json.loads(json.dumps(end.document).replace(old_text, new_text)))


def _zip_directory(directory: Path) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as archive:
        for path in sorted(directory.rglob("*")):
            if path.is_file() or path.is_dir():
                archive.write(path, path.relative_to(directory))
    return buffer.getvalue()


def _path_of(file: IO[bytes]) -> str:
    return f"/proc/{os.getpid()}/fd/{file.fileno()}"
