"""The child process that installs a conda-forge package with py-rattler.

The arguments are VERSION STAGING TIMEOUT_S PACKAGE. It installs the build in STAGING/<exact version>, prepared
to run from STAGING/../<exact version>, and prints the exact version. On failure, it prints the reason on the
first line of stderr and a hint on the second.
"""

from __future__ import annotations

import asyncio
import os
import re
import signal
import sys
from pathlib import Path
from typing import Final

import rattler
from rattler.exceptions import SolverError

from outlast._internal.base.errors import OutlastError, UnavailableError
from outlast._internal.postgres.builds.conda_settings import CHANNEL, conda_settings

PACKAGE: Final = "postgresql"
REQUEST_TIMEOUT_S: Final = 300
INDEX_TIMEOUT_S: Final = 180
_HINT: Final = (
    "check the network, HTTPS_PROXY and your conda mirror; to work offline, specify a local build with --bin "
    "postgres=DIR"
)
_CREDENTIALS: Final = re.compile(r"(?<=://)[^/\s]*@|(?<=/t/)[^/\s]+/")


async def download(version: str, staging: Path, package: str = PACKAGE) -> str:
    """Install the newest build of a version under the ``staging`` directory, and return its exact version."""
    settings = conda_settings(os.environ)
    os.environ.update(settings.environment)
    config = rattler.Config.load_from_default_locations("pixi")
    client = rattler.Client.from_config(config, timeout=REQUEST_TIMEOUT_S)
    gateway = rattler.Gateway(cache_dir=staging / "index", client=client)
    channel = rattler.Channel(settings.mirror or CHANNEL)
    platforms = [rattler.Subdir.current(), rattler.Subdir("noarch")]
    try:
        async with asyncio.timeout(INDEX_TIMEOUT_S):
            index = await gateway.query([channel], platforms, [package], recursive=False)
    except TimeoutError:
        raise UnavailableError(
            f"timed out after {INDEX_TIMEOUT_S} s while downloading the package index", hint=_HINT
        ) from None
    if version:
        _check_offered(version, {str(record.version) for records in index for record in records})
    try:
        records = await rattler.solve(
            [channel],
            [f"{package} {version}.*" if version else package],
            gateway=gateway,
            virtual_packages=rattler.VirtualPackage.detect(),
        )
    except SolverError as error:
        raise UnavailableError(
            f"no build is compatible with this machine: {error}", hint="try another version"
        ) from error
    exact = next(str(record.version) for record in records if record.name.normalized == package)
    await rattler.install(
        records,
        staging / exact,
        alternative_target_prefix=staging.parent / exact,
        cache_dir=staging / "packages",
        client=client,
        execute_link_scripts=False,
        show_progress=False,
    )
    return exact


def _check_offered(version: str, offered: set[str]) -> None:
    """Raise UnavailableError, naming the nearest versions, unless ``offered`` has a release of ``version``."""
    releases = sorted(tuple(map(int, name.split("."))) for name in offered if re.fullmatch(r"\d+\.\d+", name))
    wanted = tuple(map(int, version.split(".")))
    if any(release[: len(wanted)] == wanted for release in releases):
        return
    minors = [f"{major}.{minor}" for major, minor in releases if major == wanted[0]]
    newest = (
        f"the newest available version is {releases[-1][0]}"
        if releases
        else "PostgreSQL is not available for this platform"
    )
    raise UnavailableError(
        f"version not found; {'available versions: ' + ', '.join(minors) if minors else newest}"
    )


def main() -> None:
    """Download, report the result, and exit."""
    version, staging, timeout_s, package = sys.argv[1:]
    signal.alarm(int(timeout_s) + 5)  # ends this process if its parent was killed
    code = 1
    try:
        print(asyncio.run(download(version, Path(staging), package)), flush=True)
        code = 0
    except Exception as error:  # noqa: BLE001 - py-rattler's errors have no common base class
        reason, hint = (error.message, error.hint) if isinstance(error, OutlastError) else (str(error), _HINT)
        if package != PACKAGE:
            hint = _HINT.partition(";")[0]
        print(
            _CREDENTIALS.sub("", " ".join(reason.split())), hint or "", sep="\n", file=sys.stderr, flush=True
        )
    os._exit(code)  # py-rattler's threads may still be running, and can crash an interpreter that shuts down


if __name__ == "__main__":
    main()
