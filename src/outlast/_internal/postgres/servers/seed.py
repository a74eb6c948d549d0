"""The seed: a template data directory that is cached for each PostgreSQL installation and checksum setting.

initdb takes a third of a second, whereas copying its result takes a few hundredths. The seed contains no
password. The superuser gets one when the cluster is bootstrapped.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.accounts import SERVER_UID
from outlast._internal.lab.hosts.base import Lab, Program
from outlast._internal.lab.hosts.runtimes import image_output
from outlast._internal.lab.hosts.state import cache_folder
from outlast._internal.postgres.builds.install import BUILD, PostgresInstall

SUPERUSER: Final = "postgres"
"""The name of the superuser."""
POSTGRES_UID: Final = SERVER_UID
"""The uid for a ``Program`` that runs PostgreSQL or accesses its files."""

INITDB_TIMEOUT_S: Final = 60.0
COPY_TIMEOUT_S: Final = 60.0
_FORMAT: Final = 2  # Increment this when the initdb flags or the settings below change.

_LEAST: Final = (
    *("max_connections=1", "max_worker_processes=0", "max_wal_senders=0", "max_prepared_transactions=0"),
    "max_locks_per_transaction=10",
)
"""Minimal values for the limits that must be at least as high on a standby as on its primary.

Data that was written with these values can start as a standby under any settings.
Source: PostgreSQL documentation, "Hot Standby", "Administrator's Overview".
"""


def seed_path(install: PostgresInstall, *, checksums: bool) -> Path:
    """Return the cache path of an installation's seed (template data directory), whether or not it exists."""
    kind = "checksums" if checksums else "plain"
    # Put a checksum in the name: builds of one version may differ in block size or catalog.
    if install.image:
        kind += (
            f"-{zlib.crc32(image_output(install.image, 'cksum', install.program('postgres')).encode()):08x}"
        )
    elif install.source == BUILD:
        kind += f"-{zlib.crc32(Path(install.program('postgres')).read_bytes()):08x}"
    return cache_folder() / "seeds" / f"postgres-{install.version}-{install.source}-{kind}-{_FORMAT}"


def cached_seed(install: PostgresInstall, *, checksums: bool) -> Path | None:
    """Return the path of an installation's template data directory if it is cached, or else None."""
    place = seed_path(install, checksums=checksums)
    return place if place.is_dir() else None


async def initdb(lab: Lab, install: PostgresInstall, data: Path, *, checksums: bool) -> None:
    """Create a data directory in a lab. Raises ClusterError with initdb's output."""
    argv = [
        install.program("initdb"),
        f"--pgdata={data}",
        f"--username={SUPERUSER}",
        "--encoding=UTF8",
        "--locale=C",
        # Trust applies only during setup, because the cluster replaces pg_hba.conf.
        "--auth-local=trust",
        "--auth-host=reject",
        "--no-sync",
    ]
    if checksums:
        argv.append("--data-checksums")
    elif install.major >= 18:  # Checksums are on by default from version 18.
        argv.append("--no-data-checksums")
    done = await lab.run(Program("initdb", argv, "initdb.log", uid=POSTGRES_UID), timeout_s=INITDB_TIMEOUT_S)
    if done.code != 0:
        raise ClusterError(f"initdb failed: {done.stderr.strip() or done.stdout.strip()}")


async def make_seed(lab: Lab, install: PostgresInstall, *, checksums: bool) -> Path:
    """Run initdb in a lab, and store the result in the cache. Raises ClusterError with initdb's output."""
    place = seed_path(install, checksums=checksums)
    made = lab.folder / "seed"
    await initdb(lab, install, made, checksums=checksums)
    await run_single_user(lab, install, made, ["SELECT 1"], INITDB_TIMEOUT_S)
    place.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    new = place.with_name(f"{place.name}.{os.getpid()}")
    _sweep(place)
    await asyncio.to_thread(shutil.copytree, made, new, symlinks=True)
    await asyncio.to_thread(shutil.rmtree, made)
    try:
        new.rename(place)  # The rename is atomic. It fails if another process was first.
    except OSError:
        shutil.rmtree(new)
    return place


async def run_single_user(
    lab: Lab,
    install: PostgresInstall,
    data: Path,
    statements: Sequence[str],
    timeout_s: float,
) -> None:
    """Run SQL statements on a stopped server's data, in single-user mode.

    Raises ClusterError with the server's output.
    """
    least = [word for setting in _LEAST for word in ("-c", setting)]
    argv = [install.program("postgres"), "--single", "-D", str(data), *least, "postgres"]
    done = await lab.run(
        Program("postgres", argv, "roles.log", uid=POSTGRES_UID),
        timeout_s=timeout_s,
        stdin="".join(f"{statement};\n" for statement in statements).encode(),
    )
    if done.code != 0 or "ERROR" in done.stderr:
        raise ClusterError(f"single-user PostgreSQL failed on {data}: {done.stderr.strip()}")


async def copy_seed(lab: Lab, seed: Path, target: Path) -> None:
    """Copy a seed (template data directory) to ``target`` in the lab. Raises ClusterError.

    The copy runs inside the lab, so that it stops if the lab or Outlast dies. ``cp`` uses reflinks where it
    can, and skips zero blocks, which make up most of a new WAL segment.
    """
    argv = ["cp", "-a", "--reflink=auto", "--sparse=always", str(seed), str(target)]
    done = await lab.run(Program("cp", argv, "cp.log"), timeout_s=COPY_TIMEOUT_S)
    if done.code != 0:
        raise ClusterError(f"cannot copy {seed} to {target}: {done.stderr.strip()}")


def _sweep(place: Path) -> None:
    """Remove the partial copies of a template data directory that dead processes left in the cache."""
    for part in place.parent.glob(f"{place.name}.*"):
        if not Path(f"/proc/{part.suffix[1:]}").exists():
            shutil.rmtree(part, ignore_errors=True)
