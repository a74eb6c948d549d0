"""Fills a directory of the cache, so that it is either complete or absent."""

from __future__ import annotations

import shutil
from collections.abc import Awaitable, Callable
from pathlib import Path

from outlast.errors import UnavailableError
from outlast.files import exclusive_lock
from outlast.plugins.postgres.builds.fetch import FETCH_TIMEOUT_S


async def fetch_once(folder: Path, name: str, fetch: Callable[[Path], Awaitable[Path]]) -> bool:
    """Create a directory unless it exists, and return whether it was created. Raises UnavailableError.

    Args:
        name: The program, for messages.
        fetch: Gets a path for its work that does not exist yet, and returns the finished directory at or below it.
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
