"""Finds the client programs, such as psql, pg_dump and pgbench, that match a cluster's servers."""

from __future__ import annotations

import contextlib
import json
import shutil
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.files import write_atomic
from outlast._internal.lab.clusters import lookup
from outlast._internal.postgres.builds.install import PostgresInstall, find, installed, newest_psql

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec
    from outlast._internal.lab.hosts.base import Lab
    from outlast._internal.lab.interfaces.base import Cluster

_NOTE: Final = "postgresql.json"


def client_bin_dir(cluster: Cluster, version: str | None = None) -> Path | None:
    """Return the directory of client programs to put first on a host's PATH, or None to leave PATH alone.

    Args:
        cluster: For a lab, the client programs come from the same PostgreSQL build as the servers. For an attached
            cluster, they come from the best matching build on this machine.
        version: The PostgreSQL version of an attached cluster's servers, such as ``17.4``, or None if unknown.
    """
    if not lookup.is_attached(cluster.lab.name):
        build = lab_build(cluster.lab)
        return build.bin_dir if build else None
    major = (version or "").partition(".")[0]
    # Production servers may require TLS. The first choice is therefore a build that has both TLS and the servers'
    # major version. The second choice is psql and pgbench from PATH.
    if matching := [build for build in installed() if build.is_version(major) and build.has_tls]:
        return matching[0].bin_dir
    if shutil.which("psql") and shutil.which("pgbench"):
        return None
    best = max(installed(), key=lambda build: (build.has_tls, build.is_version(major)), default=None)
    return best.bin_dir if best else None


def server_build(spec: ClusterSpec) -> PostgresInstall | None:
    """Return the PostgreSQL build that a cluster runs in a lab, or None if its system does not use PostgreSQL.

    Raises UnavailableError if no suitable build is installed.
    """
    # Imported late, because this import takes longer than running psql.
    from outlast._internal.lab.interfaces.registry import system

    choose = getattr(system(spec.system), "postgres", None)
    return choose(spec) if choose else None


def lab_build(lab: Lab) -> PostgresInstall | None:
    """Return the PostgreSQL build that a lab runs, or None.

    The result is cached in the lab's directory until the lab's ``version`` or ``bin`` setting changes.
    """
    with contextlib.suppress(ConfigError, UnavailableError):  # the lab is incomplete, or its build has gone
        document = lookup.read_document(lab)
        choice = [document.get("version"), document.get("bin")]
        with contextlib.suppress(OSError, ValueError):
            noted_choice, noted = json.loads((lab.folder / _NOTE).read_bytes())
            if noted_choice == choice:
                return PostgresInstall(**noted | {"bin_dir": Path(noted["bin_dir"])}) if noted else None
        from outlast._internal.base.config import (
            read_stored_cluster,  # Imported late, to keep the cached case fast.
        )

        build = server_build(read_stored_cluster(lab.folder / lookup.SPEC_NAME))
        with contextlib.suppress(OSError):
            write_atomic(lab.folder / _NOTE, json.dumps([choice, build and asdict(build)], default=str))
        return build
    return None


def local_psql(lab: Lab, *, tls: bool) -> Path:
    """Return the psql on this machine that best matches a lab's servers. Raises UnavailableError."""
    if build := lab_build(lab):
        if build.image is None and (build.bin_dir / "psql").is_file():
            return build.bin_dir / "psql"
        with contextlib.suppress(UnavailableError):
            return find(build.major, tls=tls).bin_dir / "psql"
    return newest_psql(tls=tls)
