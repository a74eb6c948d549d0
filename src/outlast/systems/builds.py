"""Programs that a user has built, and names in a cluster's ``bin``."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from typing import Final

from outlast.config.cluster import WITHOUT_SERVERS, ClusterSpec
from outlast.errors import UnavailableError
from outlast.hosts.agent.syscalls import PRIVATE_PLACES
from outlast.pace import scaled
from outlast.plugins.postgres.builds.install import Origin, PostgresInstall, find
from outlast.systems.programs import ANSWER_TIMEOUT_S, program

PRELOADS: Final = ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries")


def own_program(spec: ClusterSpec, name: str) -> Path | None:
    """Return the user's build of a program, None when there is none. Raises UnavailableError when it is not there.

    ``bin`` names the program itself, its folder, or the prefix or virtual environment that it is installed in.
    """
    if name not in spec.bin:
        return None
    given = Path(spec.bin[name])
    for path in (given, given / name, given / "bin" / name):
        if path.name == name and os.access(path, os.X_OK) and path.is_file():
            return path
    raise UnavailableError(
        f"bin.{name}: there is no executable {name} at {given}",
        hint="name the program, its folder, or the prefix that it is installed in",
    )


def program_of(spec: ClusterSpec, name: str) -> str:
    """Return the path of a cluster's program: the user's build, else the usual one. Raises UnavailableError."""
    return str(own_program(spec, name) or program(name, spec.image))


def builds_in_use(spec: ClusterSpec) -> list[str]:
    """Return the names in ``bin`` that this cluster runs: a suite gives all of them to every system."""
    used: set[str] = {"pg_autoctl" if spec.system == "pg_auto_failover" else spec.system}
    if spec.dcs:
        used.add("etcd")
    if spec.system not in WITHOUT_SERVERS and not ("repmgr" in used and "repmgr" in spec.bin):
        used.add("postgres")
    return [name for name in spec.bin if name in used]


def postgres_origin(spec: ClusterSpec) -> Origin:
    """Return where a cluster's PostgreSQL is from: the folder of a build's programs, an image, None for this machine.

    repmgr installs itself into a PostgreSQL, so its build names that too. Raises UnavailableError.
    """
    own = own_program(spec, "repmgr" if "repmgr" in builds_in_use(spec) else "postgres")
    return spec.image if own is None else own.parent


def postgres_of(spec: ClusterSpec) -> PostgresInstall:
    """Return a cluster's PostgreSQL by its version, origin and needs. Raises UnavailableError."""
    libraries = preloaded_libraries(spec)
    return find(
        spec.version, postgres_origin(spec), tls=spec.tls, libraries=libraries, prefer=spec.production_version
    )


def preloaded_libraries(spec: ClusterSpec) -> list[str]:
    """Return the names of the libraries that a cluster's servers preload, without directories."""
    lists = [str(spec.postgresql.parameters.get(setting, "")) for setting in PRELOADS]
    names = (Path(name.strip().strip("\"'")).name for name in ",".join(lists).split(","))
    return [name for name in names if name]


def build_folders(spec: ClusterSpec) -> list[str]:
    """Return the folders that hosts must see to run the builds. Raises UnavailableError for one that is not there.

    For each that is all of its second-level folder, such as /tmp/work: libraries and sources may lie anywhere in it.
    """
    paths = [path for name in spec.bin if (path := own_program(spec, name))]
    folders = [str(Path(*place.parent.parts[:3])) for path in paths for place in (path, path.resolve())]
    if hidden := PRIVATE_PLACES.keys() & folders:
        raise UnavailableError(
            f"hosts have their own {hidden.pop()}", hint="move the build to a folder of its own"
        )
    return folders


def describe_build(path: Path) -> str:
    """Return a program's path, with the present commit of the Git checkout that it lies in, if there is one."""
    argv = ["git", "-C", str(path.parent), "describe", "--always", "--dirty", "--long"]
    try:
        done = subprocess.run(
            argv, capture_output=True, text=True, timeout=scaled(ANSWER_TIMEOUT_S), check=True
        )
    except (OSError, subprocess.SubprocessError):
        return str(path)
    return f"{path}, in a checkout of {done.stdout.strip()}"
