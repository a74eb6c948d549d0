"""Installs programs that tests need from conda-forge into a cache directory."""

from __future__ import annotations

import asyncio
import fcntl
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from outlast._internal.postgres.builds.conda_settings import CHANNEL, conda_settings

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "outlast-tests"
INSTALL_TIMEOUT_S = 900


def is_installed(prefix: Path) -> bool:
    return (prefix / ".complete").exists()


def install(prefix: Path, packages: Sequence[str], size: str) -> None:
    """Install the packages if they are missing. An interrupted installation starts over."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{prefix.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if is_installed(prefix):
            return
        print(f"installing {', '.join(packages)} from {CHANNEL} into {prefix}: {size}, once", flush=True)
        shutil.rmtree(prefix, ignore_errors=True)
        if shutil.which("micromamba"):
            create = ["micromamba", "create", "--yes", "--quiet", "--prefix", str(prefix)]
            channel = ["--override-channels", "--channel", CHANNEL]
            subprocess.run([*create, *channel, *packages], check=True, timeout=INSTALL_TIMEOUT_S)
        else:
            asyncio.run(asyncio.wait_for(_install_with_rattler(prefix, packages), INSTALL_TIMEOUT_S))
        (prefix / ".complete").touch()


async def _install_with_rattler(prefix: Path, packages: Sequence[str]) -> None:
    import rattler  # slow to import, and rarely needed

    settings = conda_settings(os.environ)
    os.environ.update(settings.environment)
    downloads = prefix / ".downloads"
    client = rattler.Client.from_config(rattler.Config.load_from_default_locations("pixi"))
    records = await rattler.solve(
        [rattler.Channel(settings.mirror or CHANNEL)],
        packages,
        gateway=rattler.Gateway(cache_dir=downloads / "index", client=client),
        virtual_packages=rattler.VirtualPackage.detect(),
    )
    await rattler.install(
        records, prefix, cache_dir=downloads / "packages", client=client, show_progress=False
    )
    shutil.rmtree(downloads)
