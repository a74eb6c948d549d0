"""Builds the test program for each PostgreSQL driver with this machine's compilers and libraries.

Nothing is downloaded.

Libraries are looked up in CLASSPATH, GOPATH and NODE_PATH first, then where Debian and npm install them.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.state import cache_folder
from outlast._internal.postgres.workloads.drivers.kit import PROGRAMS, Driver

BUILD_TIMEOUT_S: Final = 180.0


@dataclass(frozen=True, slots=True)
class Toolchain:
    """The commands that compile and run a program in its source directory, and the version of its libraries."""

    version: str
    run: tuple[str, ...]
    compile: tuple[str, ...] = ()


def toolchain(driver: Driver) -> Toolchain:
    """Return a driver's toolchain. Raises UnavailableError, which says what is missing and how to install it."""
    find = {"Java": _java, "Go": _go, "JavaScript": _node, "Python": _python, "C": _c}[driver.language]
    try:
        return find(driver)
    except UnavailableError as error:
        raise UnavailableError(f"{error.message} ({driver.install})") from error


def build(driver: Driver) -> tuple[Toolchain, Path]:
    """Return a driver's toolchain and the directory of its program, which is compiled once and then cached.

    Raises UnavailableError if the toolchain is missing or compilation fails. The first build of a Go program
    can take more than a minute.
    """
    tools = toolchain(driver)
    sources = {name: (PROGRAMS / name).read_bytes() for name in driver.sources}
    digest = hashlib.sha256(repr((tools, sources)).encode()).hexdigest()[:16]
    folder = cache_folder() / f"driver-{driver.name}-{digest}"
    if not folder.exists():
        with tempfile.TemporaryDirectory(prefix="driver-", dir=cache_folder()) as scratch:
            new = Path(scratch, "program")
            new.mkdir()
            for name, source in sources.items():
                (new / name).write_bytes(source)
            if tools.compile:
                _output(tools.compile, f"compiling {driver.sources[0]}", new)
            with contextlib.suppress(OSError):  # Another process may have finished the same build first.
                new.rename(folder)
    return tools, folder


def _java(driver: Driver) -> Toolchain:
    given, debian = _paths("CLASSPATH"), Path("/usr/share/java")
    jars = [
        _first(f"{name}.jar", [*(jar for jar in given if jar.match(f"{name}*.jar")), debian / f"{name}.jar"])
        for name in driver.libraries
    ]
    path = os.pathsep.join([".", *map(str, jars)])
    small = ("-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
    return Toolchain(
        f"pgjdbc {_jar_version(jars[0])}, HikariCP {_jar_version(jars[1])}",
        (_program("java"), *small, "-cp", path, "Orders"),
        (_program("javac"), "-cp", path, *driver.sources),
    )


def _jar_version(jar: Path) -> str:
    try:
        with zipfile.ZipFile(jar) as archive:
            found = re.search(
                rb"(?:Bundle|Implementation)-Version: (\S+)", archive.read("META-INF/MANIFEST.MF")
            )
    except (OSError, KeyError, zipfile.BadZipFile) as error:
        raise UnavailableError(f"cannot read {jar}: {error}") from error
    return found[1].decode() if found else "(unknown version)"


def _go(driver: Driver) -> Toolchain:
    go, debian, (library,) = _program("go"), Path("/usr/share/gocode"), driver.libraries
    roots = [*_paths("GOPATH"), debian]
    found = _first(library, (root / "src" / library for root in roots))
    version = f"in {found}"  # Sources in a GOPATH carry no version, so show the path.
    if found.is_relative_to(debian):
        with contextlib.suppress(UnavailableError):
            version = _output(("dpkg-query", "-Wf", "${Version}", driver.install.split()[-1]), "dpkg-query")
    environment = (
        # Without modules, Go downloads neither libraries nor another toolchain.
        "GO111MODULE=off",
        "CGO_ENABLED=0",
        f"GOPATH={os.pathsep.join(map(str, roots))}",
        # Use a persistent build cache. Since 1.20, Go compiles its standard library on first use, which is most
        # of the work. With the cache, that happens once for all programs, and a build that timed out continues
        # where it stopped.
        f"GOCACHE={cache_folder() / 'go-build'}",
    )
    # Go's own version matters too, because database/sql decides when to retry.
    go_version = _output(("env", *environment, go, "env", "GOVERSION"), "go env")
    compile_ = ("env", *environment, go, "build", "-o", "orders", *driver.sources)
    return Toolchain(f"{library} {version}, {go_version}", ("./orders",), compile_)


def _node(driver: Driver) -> Toolchain:
    node, (library,) = _program("node"), driver.libraries
    installed = (Path(node).resolve().parents[1] / "lib/node_modules", Path("/usr/local/lib/node_modules"))
    roots = (*_paths("NODE_PATH"), *installed, Path("/usr/share/nodejs"))
    package = _first(f"the npm package {library}", (root / library / "package.json" for root in roots))
    version = json.loads(package.read_bytes())["version"]
    return Toolchain(
        f"{library} {version}", ("env", f"NODE_PATH={package.parents[1]}", node, *driver.sources)
    )


def _python(driver: Driver) -> Toolchain:
    try:
        version = ", ".join(f"{name} {metadata.version(name)}" for name in driver.libraries)
    except metadata.PackageNotFoundError as error:
        raise UnavailableError(f"{error.name} is not installed") from error
    return Toolchain(version, (sys.executable, "-B", driver.sources[0]))


def _c(driver: Driver) -> Toolchain:
    asked = (_program("pg_config"), "--includedir", "--libdir", "--version")
    include, lib, version = _output(asked, "pg_config").splitlines()
    _first("libpq-fe.h", [Path(include, "libpq-fe.h")])
    flags = (f"-I{include}", f"-L{lib}", f"-Wl,-rpath,{lib}", "-lpq", "-pthread")
    compile_ = (_program("cc"), "-o", "orders", *driver.sources, *flags)
    return Toolchain(f"libpq {version.split()[1]}", ("./orders",), compile_)


def _paths(variable: str) -> list[Path]:
    return [Path(path).absolute() for path in os.environ.get(variable, "").split(os.pathsep) if path]


def _first(what: str, candidates: Iterable[Path]) -> Path:
    for path in candidates:
        if path.exists():
            return path
    raise UnavailableError(f"{what} is not installed")


def _program(name: str) -> str:
    found = shutil.which(name)
    return str(_first(name, [Path(found).absolute()] if found else []))


def _output(argv: Sequence[str], what: str, folder: Path | None = None) -> str:
    try:
        done = subprocess.run(
            argv, cwd=folder, capture_output=True, text=True, timeout=scaled(BUILD_TIMEOUT_S), check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UnavailableError(f"{what} failed: {error}") from error
    if done.returncode:
        raise UnavailableError(f"{what} failed: {' '.join(done.stderr.split())[:400]}")
    return done.stdout.strip()
