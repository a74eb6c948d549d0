"""Runs a command on this machine, with limits on its time and its output."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled

OUTPUT_BYTES_MAX: Final = 64 << 20


async def output_of(
    argv: Sequence[str], timeout_s: float, *, stdin: bytes = b"", cwd: Path | None = None
) -> bytes:
    """Return a command's standard output. If it fails, raise UnavailableError with the end of its error output."""
    with tempfile.TemporaryFile() as given:
        given.write(stdin)
        given.seek(0)
        pipe = asyncio.subprocess.PIPE
        try:
            process = await asyncio.create_subprocess_exec(
                *argv, stdin=given, stdout=pipe, stderr=pipe, cwd=cwd, start_new_session=True
            )
        except OSError as error:
            raise UnavailableError(f"cannot run {argv[0]}: {error.strerror}") from None

    def kill() -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)

    async def read(stream: asyncio.StreamReader | None) -> bytes:
        assert stream is not None
        try:
            await stream.readexactly(OUTPUT_BYTES_MAX)
        except asyncio.IncompleteReadError as end:
            return end.partial
        kill()
        await stream.read()
        raise UnavailableError(f"{argv[0]} printed more than {OUTPUT_BYTES_MAX >> 20} MiB")

    try:
        async with asyncio.timeout(scaled(timeout_s)):
            out, errors, status = await asyncio.gather(
                read(process.stdout), read(process.stderr), process.wait()
            )
    except TimeoutError:
        raise UnavailableError(f"{argv[0]} did not finish within {scaled(timeout_s):.0f} s") from None
    finally:
        if process.returncode is None:
            kill()
            await process.wait()
    if status:
        reason = "".join(filter(str.isprintable, " ".join(errors[-400:].decode(errors="replace").split())))
        raise UnavailableError(reason or f"{argv[0]} exited with status {status}")
    return out
