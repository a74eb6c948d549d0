"""Finds the programs that PyPI does not bring: Debian's balancers, managers and monitors.

A new one is a line in ``PROGRAMS``; ``outlast doctor`` lists them, and what needs one asks ``program``.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

from outlast.errors import UnavailableError
from outlast.extras import checkout
from outlast.hosts.runtimes import image_files, image_output
from outlast.pace import scaled

ANSWER_TIMEOUT_S: Final = 10.0
_PLACES: Final = ("/usr/local/sbin", "/usr/sbin", "/sbin", "/usr/local/bin", "/usr/bin", "/bin")
"""Looked at after PATH: an ordinary user's often lacks the folders in which daemons are."""


@dataclass(frozen=True, slots=True)
class MachineProgram:
    """A program of the machine. package: Debian's, that holds it. purpose: what cannot be done without it."""

    package: str
    purpose: str


PROGRAMS: Final[Mapping[str, MachineProgram]] = {
    "haproxy": MachineProgram("haproxy", "routes through HAProxy"),
    "pgbouncer": MachineProgram("pgbouncer", "routes through PgBouncer"),
    "pgpool": MachineProgram("pgpool2", "the system pgpool"),
    "pgbackrest": MachineProgram("pgbackrest", "backups"),
    "pg_autoctl": MachineProgram("pg-auto-failover-cli", "the system pg_auto_failover"),
    "repmgr": MachineProgram("repmgr", "the system repmgr"),
    "prometheus": MachineProgram("prometheus", "monitoring"),
    "promtool": MachineProgram("prometheus", "tests of alerting rules"),
    "amtool": MachineProgram("prometheus-alertmanager", "checks of Alertmanager's configuration"),
    "prometheus-alertmanager": MachineProgram("prometheus-alertmanager", "alerts"),
    "prometheus-postgres-exporter": MachineProgram("prometheus-postgres-exporter", "PostgreSQL's metrics"),
    "chromium": MachineProgram("chromium", "tests of the live page"),
    "kcat": MachineProgram("kcat", "tests with a Kafka client"),
}
"""The programs there may be, by name. ``make systems`` installs all of their packages."""


def program(name: str, image: str | None = None) -> str:
    """Return the path of a program, in an image or on this machine. Raises UnavailableError naming its package."""
    package = PROGRAMS[name].package if name in PROGRAMS else name
    if image:
        for file in image_files(image):
            if file.name == name:
                return str(file)
        raise UnavailableError(f"image {image} has no {name}", hint=f"Debian's package is {package}")
    path = os.pathsep.join((os.environ.get("PATH", os.defpath), *_PLACES))
    path_found = shutil.which(name, path=path)
    if path_found is None:
        raise UnavailableError(f"{name} is not installed", hint=package_hint(package))
    return path_found


def missing(*names: str, image: str | None = None) -> str | None:
    """Return why the first of these programs that is not installed cannot be used; None when all are there."""
    for name in names:
        try:
            program(name, image)
        except UnavailableError as error:
            return f"{error.message} ({error.hint})"
    return None


def self_description(path: str, flag: str, image: str | None = None) -> str:
    """Return what a program prints for a flag such as ``--version``; "" when it does not run on this machine."""
    if image:
        return image_output(image, path, flag)
    return _printed(path, flag)


def package_hint(package: str) -> str:
    """Return how to install one of the Debian packages of ``make systems``, which only a checkout has."""
    install = f"apt-get install {package}"
    return install if checkout() is None else f"make systems, as root; or {install}"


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
    offered = re.findall(r"postgresql-(\d+)", _printed("apt-cache", "depends", "postgresql"))
    servers = Path("/usr/lib/postgresql").glob("[0-9][0-9]/bin/postgres")
    return max(map(int, offered or [server.parts[-3] for server in servers]), default=None)


def _printed(*argv: str) -> str:
    try:
        done = subprocess.run(
            argv, capture_output=True, text=True, timeout=scaled(ANSWER_TIMEOUT_S), check=False
        )
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return done.stdout + done.stderr
