"""Fetches a release of Patroni from PyPI into the cache, with the client of every DCS that a lab can run."""

from __future__ import annotations

import re
import shutil
import sys
import sysconfig
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.deployment.local import output_of
from outlast._internal.deployment.releases import is_older
from outlast._internal.lab.hosts.state import cache_folder
from outlast._internal.places.as_written.software.cache import fetch_once
from outlast._internal.postgres.builds.fetch import FETCH_TIMEOUT_S

OLDEST_PATRONI: Final = "2.1"
_RELEASE: Final = re.compile(r"[1-9][0-9]?(\.(0|[1-9][0-9]?)){2}")
_OLDER_LIBRARIES: Final = ("ydiff==1.2", "prettytable<3.12", "urllib3<2", "click<8.2", "python-dateutil<3")
"""The library versions for Patroni before 4.0.4, which may lack upper bounds and fail with newer libraries."""
_IMPORTS: Final = "import patroni.ctl, patroni.ha, patroni.dcs.etcd3, patroni.dcs.consul, patroni.dcs.raft"
_IMPORT_TIMEOUT_S: Final = 60.0


def patroni_folder(version: str) -> Path:
    """Return the cache directory of a Patroni release for this Python version.

    The directory exists only after the release has been installed completely.
    """
    return cache_folder() / "patroni" / f"{version}-{sys.implementation.cache_tag}"


def can_fetch_patroni(version: str) -> bool:
    """Return whether `version` is a full release number, such as 3.0.2, and is new enough to run in a lab."""
    return bool(_RELEASE.fullmatch(version)) and not is_older(version, OLDEST_PATRONI)


async def fetch_patroni(version: str, progress: Callable[[str], None]) -> bool:
    """Fetch a release unless it is in the cache, and return whether it was fetched.

    Raises:
        ConfigError: The version is malformed or too old.
        UnavailableError: The download failed. Nothing is left behind.
    """
    if not can_fetch_patroni(version):
        raise ConfigError(
            f"Outlast cannot fetch Patroni {version!r}",
            hint=f"specify a full version such as 3.0.2; the oldest is {OLDEST_PATRONI}.0",
        )

    async def fetch(staging: Path) -> Path:
        progress(f"fetching Patroni {version} from PyPI")
        await _install(version, staging)
        return staging

    return await fetch_once(patroni_folder(version), f"Patroni {version}", fetch)


async def _install(version: str, target: Path) -> None:
    requirements = [f"patroni[etcd3,consul,zookeeper,raft]=={version}"]
    requirements += _OLDER_LIBRARIES if is_older(version, "4.0.4") else ()
    argv = [*_installer(), "--quiet", "--target", str(target), *requirements]
    try:
        await output_of(argv, FETCH_TIMEOUT_S, cwd=target.parent)
    except UnavailableError as error:
        raise UnavailableError(
            f"cannot fetch Patroni {version} from PyPI: {error.message.rpartition('ERROR: ')[2]}",
            hint="check the version, the network and pip's configuration",
        ) from None
    try:
        await output_of([sys.executable, "-c", _IMPORTS], _IMPORT_TIMEOUT_S, cwd=target)
    except UnavailableError as error:
        raise UnavailableError(
            f"Patroni {version} does not run on Python {sysconfig.get_python_version()}: {error.message}",
            hint="install it with an older Python, and pass --bin patroni=PATH",
        ) from None


def _installer() -> list[str]:
    """Return a command that installs packages for this Python, whose environment may lack pip."""
    install = ["install", "--no-input", "--no-user", "--disable-pip-version-check"]
    if find_spec("pip"):
        return [sys.executable, "-m", "pip", *install]
    if uv := shutil.which("uv"):
        return [uv, "pip", "install", "--python", sys.executable, "--compile-bytecode"]
    bundled = Path(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")
    for directory in (bundled, Path(sysconfig.get_config_var("WHEEL_PKG_DIR") or bundled)):
        if wheels := sorted(directory.glob("pip-*.whl")):
            return [sys.executable, str(wheels[-1] / "pip"), *install]
    if pip := shutil.which("pip3") or shutil.which("pip"):
        return [pip, "--python", sys.executable, *install]
    raise UnavailableError("fetching Patroni requires pip or uv", hint="install one of them")
