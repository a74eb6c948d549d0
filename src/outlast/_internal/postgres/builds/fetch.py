"""Fetches a PostgreSQL build from conda-forge into the cache.

A build is assembled in a hidden directory, tested, and renamed into place, so it is either complete or absent.
The download runs in a child process (conda_download.py), because py-rattler's threads cannot be cancelled.
"""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Final

from outlast._internal.base import extras
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.files import exclusive_lock
from outlast._internal.postgres.builds.install import (
    FETCHED,
    PostgresInstall,
    fetched_folder,
    installed,
)
from outlast._internal.postgres.builds.sources import FETCH_TIMEOUT_S as FETCH_TIMEOUT_S
from outlast._internal.postgres.builds.sources import download

_OLDEST_FETCHED: Final = 12
"""The oldest major version that can be fetched.

Outlast's built-in cluster presets need a newer version. Versions this old are for labs that run the user's own
configuration files.
"""
_STAGING: Final = ".partial-"


def fetched(version: str) -> PostgresInstall | None:
    """Return the newest fetched build of a version such as ``17`` or ``17.4``, or None."""
    # Another process may have fetched the build since the list of builds was cached.
    installed.cache_clear()
    return next(
        (build for build in installed() if build.source == FETCHED and build.is_version(version)), None
    )


async def fetch(version: str, progress: Callable[[str], None]) -> PostgresInstall:
    """Return the fetched build of a version such as ``17`` or ``17.4``, downloading it if there is none yet.

    Raises:
        ConfigError: The version is malformed or too old.
        UnavailableError: The package's ``fetch`` extra is not installed, or the download failed.
    """
    if not re.fullmatch(r"[1-9][0-9]?(\.(0|[1-9][0-9]?))?", version):
        raise ConfigError(
            f"{version!r} is not a PostgreSQL version", hint="specify a version such as 17 or 17.4"
        )
    if int(version.partition(".")[0]) < _OLDEST_FETCHED:
        raise ConfigError(
            f"PostgreSQL {version} is too old: Outlast requires version {_OLDEST_FETCHED} or newer"
        )
    if build := fetched(version):
        return build
    extras.require("fetch")
    folder = fetched_folder()
    folder.mkdir(exist_ok=True)
    progress(f"fetching PostgreSQL {version} from conda-forge")
    busy = f"another process is still fetching PostgreSQL into {folder}"
    async with exclusive_lock(folder / ".lock", FETCH_TIMEOUT_S, busy):
        if build := fetched(version):
            return build
        for abandoned in folder.glob(f"{_STAGING}*"):
            shutil.rmtree(abandoned, ignore_errors=True)
        staging = Path(tempfile.mkdtemp(prefix=_STAGING, dir=folder))
        try:
            exact = await download(version, staging)
            if not installed(staging / exact / "bin"):
                raise UnavailableError(
                    f"conda-forge's PostgreSQL {exact} does not run on this machine",
                    hint="this build requires glibc and a cache directory (OUTLAST_CACHE) that is not mounted noexec",
                )
            shutil.rmtree(folder / exact, ignore_errors=True)  # Remove a damaged build, if there is one.
            (staging / exact).rename(folder / exact)
        finally:
            shutil.rmtree(staging, ignore_errors=True)
    installed.cache_clear()
    return PostgresInstall(exact, folder / exact / "bin", FETCHED)
