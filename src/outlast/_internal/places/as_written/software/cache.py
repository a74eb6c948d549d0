"""Downloads a program into a cache directory atomically: the directory is either complete or absent."""

from __future__ import annotations

import shutil
from collections.abc import Awaitable, Callable
from pathlib import Path

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.files import exclusive_lock
from outlast._internal.postgres.builds.fetch import FETCH_TIMEOUT_S


async def fetch_once(folder: Path, name: str, fetch: Callable[[Path], Awaitable[Path]]) -> bool:
    """Create `folder` unless it exists, and return whether it was created. Raises UnavailableError.

    Args:
        folder: The cache directory to create.
        name: The program's name, for error messages.
        fetch: A callback that downloads the program. It receives a staging path that does not exist yet, and returns
            the finished directory, which is at or below that path.
    """
    folder.parent.mkdir(exist_ok=True)
    busy = f"another process is still fetching {name}"
    async with exclusive_lock(folder.with_name(f".{folder.name}.lock"), FETCH_TIMEOUT_S, busy):
        if folder.exists():
            return False
        staging = folder.with_name(f".partial-{folder.name}")
        shutil.rmtree(staging, ignore_errors=True)
        try:
            (await fetch(staging)).rename(folder)
        except OSError as error:
            raise UnavailableError(f"cannot install {name} into {folder}: {error}") from None
        finally:
            shutil.rmtree(staging, ignore_errors=True)
    return True
