"""The names of Debian's PostgreSQL packages on this machine, for hints."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

from outlast.systems.programs import package_hint, printed_by


def postgres_package_hint(suffix: str = "", major: int | None = None) -> str:
    """Return how to install Debian's PostgreSQL, or an extension of it such as ``-repmgr``.

    Args:
        suffix: What follows the version in the package's name.
        major: The PostgreSQL version; by default the one that this machine's distribution has.
    """
    own = _distribution_major()
    package = f"postgresql-{major or own or 'VERSION'}{suffix}"
    return package_hint(package) if major in (None, own) else f"apt-get install {package}"


@cache
def _distribution_major() -> int | None:
    """Return the PostgreSQL version that apt installs by default; without package lists, the newest installed."""
    offered = re.findall(r"postgresql-(\d+)", printed_by("apt-cache", "depends", "postgresql"))
    servers = Path("/usr/lib/postgresql").glob("[0-9][0-9]/bin/postgres")
    return max(map(int, offered or [server.parts[-3] for server in servers]), default=None)
