"""A Debian image with PostgreSQL and its managers, on which the tests' Compose projects build without a network."""

from __future__ import annotations

import fcntl
import hashlib
import shutil
import subprocess
from pathlib import Path

import pytest
from conda_programs import CACHE, INSTALL_TIMEOUT_S
from daemon import BASE_IMAGE, need_compose, need_daemon
from skips import cannot

_PACKAGES = (
    "postgresql,postgresql-15-auto-failover,pg-auto-failover-cli,patroni,python3-etcd,etcd-server,haproxy"
)
_IMAGE = f"outlast-tests-servers-{hashlib.sha256(_PACKAGES.encode()).hexdigest()[:8]}"


def enter_project(source: Path, copy: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Copy a Compose project, make it build on the tests' daemon, and change to its directory."""
    need_daemon()
    need_compose()
    known = subprocess.run(["docker", "image", "inspect", _IMAGE], capture_output=True, check=False)
    if known.returncode != 0:
        subprocess.run(["docker", "import", _cached_archive(), _IMAGE], check=True, timeout=INSTALL_TIMEOUT_S)
    # BuildKit needs the default bridge for every RUN, and the tests' daemon has none.
    monkeypatch.setenv("DOCKER_BUILDKIT", "0")
    monkeypatch.chdir(shutil.copytree(source, copy))
    dockerfile = copy / "Dockerfile"
    dockerfile.write_text(dockerfile.read_text().replace(BASE_IMAGE, _IMAGE))


def _cached_archive() -> Path:
    """Return the image's root file system, which is built once on each machine."""
    archive = CACHE / f"{_IMAGE}.tar"
    CACHE.mkdir(parents=True, exist_ok=True)
    with archive.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not archive.exists():
            cannot(None if shutil.which("mmdebstrap") else "there is no mmdebstrap")
            partial = archive.with_suffix(".partial.tar")
            options = ["--variant=minbase", "--dpkgopt=force-unsafe-io", f"--include={_PACKAGES}"]
            subprocess.run(
                ["mmdebstrap", *options, "bookworm", partial], check=True, timeout=INSTALL_TIMEOUT_S
            )
            partial.rename(archive)
    return archive
