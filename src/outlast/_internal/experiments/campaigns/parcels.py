"""Moves a run between machines: its inputs go out as a parcel, and everything that it stored comes back.

The functions are called in the order of their definition. A parcel holds passwords, so it is never in a named file.
"""

from __future__ import annotations

import asyncio
import io
import json
import os
import shutil
import tempfile
import zipfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Final

from outlast._internal.experiments.campaigns.cleaner import start_cleaner
from outlast._internal.experiments.campaigns.executor import run_module
from outlast._internal.experiments.campaigns.outcome import RunEnd

_MODULE: Final = "outlast._internal.frontends.cli.remote_run"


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


async def run_parcel(parcel: bytes, scratch: Path) -> RemoteResult:
    """Run a parcel on this machine. The directory ``scratch`` is created for the run, and removed after it."""
    async with start_cleaner(scratch) as cleaner:
        scratch.mkdir(mode=0o700)
        try:
            return await _run_in(scratch, parcel, cleaner)
        finally:
            shutil.rmtree(scratch, ignore_errors=True)


def store_result(result: RemoteResult, directory: Path) -> RunEnd:
    """Unpack what a remote run stored into a new directory, and return its result with the new paths."""
    if not result.archive:
        return result.end
    directory.mkdir(mode=0o700, parents=True)
    with zipfile.ZipFile(io.BytesIO(result.archive)) as archive:
        for member in archive.infolist():
            mode = member.external_attr >> 16 & 0o777
            Path(archive.extract(member, directory)).chmod(mode)
    old_path = json.dumps(result.directory)[1:-1]
    new_path = json.dumps(str(directory))[1:-1]
    report = json.dumps(result.end.document).replace(old_path, new_path)
    return replace(result.end, document=json.loads(report))


async def _run_in(scratch: Path, parcel: bytes, cleaner: IO[bytes]) -> RemoteResult:
    stores = scratch / "runs"
    with tempfile.TemporaryFile(dir=scratch) as file:
        file.write(parcel)
        file.flush()
        end = await run_module([_MODULE, "run", _path_of(file), str(scratch), _path_of(cleaner)], stores)
    if not stores.exists():
        return RemoteResult(end)
    return RemoteResult(end, str(stores), await asyncio.to_thread(_zip_directory, stores))


def _zip_directory(directory: Path) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED, strict_timestamps=False) as archive:
        for path in sorted(directory.rglob("*")):
            if path.is_file() or path.is_dir():
                archive.write(path, path.relative_to(directory))
    return buffer.getvalue()


def _path_of(file: IO[bytes]) -> str:
    return f"/proc/{os.getpid()}/fd/{file.fileno()}"
