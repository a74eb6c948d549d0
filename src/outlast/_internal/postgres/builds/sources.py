"""Where builds come from: the distribution's packages, and downloads from conda-forge."""

from __future__ import annotations

import asyncio
import re
import sys
from functools import cache
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.programs import printed_by

FETCH_TIMEOUT_S: Final = 900.0


async def download(version: str, staging: Path, program: str = "PostgreSQL") -> str:
    """Install a build in ``staging/<exact version>``, and return the exact version."""
    timeout_s = scaled(FETCH_TIMEOUT_S)
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-P", "-m", "outlast._internal.postgres.builds.conda_download"),
        *(version, str(staging), str(round(timeout_s)), program.lower()),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        start_new_session=True,  # Keeps Ctrl-C from the child. The finally block kills the child.
    )
    try:
        out, err = await asyncio.wait_for(process.communicate(), timeout_s)
    except TimeoutError:
        out, err = b"", f"the download did not finish within {timeout_s:.0f} s".encode()
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    if process.returncode == 0 and out:
        return out.decode().strip()
    reason, _, hint = err.decode(errors="replace").strip().partition("\n")
    wanted = f"{program} {version}".strip()
    raise UnavailableError(
        f"cannot fetch {wanted} from conda-forge: "
        + (reason or f"the download exited with status {process.returncode}"),
        hint=hint or None,
    )


@cache
def distribution_major() -> int | None:
    """Return the major version of PostgreSQL that apt installs by default, or None if it is unknown.

    If apt has no package lists, the fallback is the newest version in /usr/lib/postgresql.
    """
    offered = re.findall(r"postgresql-(\d+)", printed_by("apt-cache", "depends", "postgresql"))
    servers = Path("/usr/lib/postgresql").glob("[0-9][0-9]/bin/postgres")
    return max(map(int, offered or [server.parts[-3] for server in servers]), default=None)
