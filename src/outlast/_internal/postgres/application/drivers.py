"""Detects which database drivers and connection pools a running process uses, by inspecting /proc."""

from __future__ import annotations

import contextlib
import mmap
import os
import re
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Final

MAX_TEXT_BYTES: Final = 2 << 20
MAX_EXECUTABLE_BYTES: Final = 256 << 20
MAX_OPEN_FILES: Final = 4096
MAX_ARGUMENTS: Final = 64

_PYTHON_EXTENSIONS: Final = {
    "psycopg": r"/psycopg(2|_binary|_c)/[^/\n]+\.so",
    "asyncpg": r"/asyncpg/\S+\.so",
    "sqlalchemy": r"/sqlalchemy/\S+\.so",
}
_DJANGO_SOURCE: Final = r"(?m)^[ \t]*(from|import) django\b|^[^#\n]*DJANGO_SETTINGS_MODULE"
_JAVA_LIBRARIES: Final = {
    "pgjdbc": r"(?m)(^|/)(org\.postgresql\.)?postgresql(-[\d.]+(jre\d)?)?\.jar$|^org/postgresql/Driver\.class$",
    "hikaricp": r"(?m)(^|/)(com\.zaxxer\.)?HikariCP(-[\d.]+)?\.jar$|^com/zaxxer/hikari/HikariConfig\.class$",
}


def drivers_of(pid: int) -> set[str]:
    """Return the drivers and pools that a process with a database connection uses. Never raises.

    The names are psycopg (2 or 3), asyncpg, sqlalchemy, django, node-postgres, pgjdbc, hikaricp and pgx.
    A driver that leaves no evidence is not named.
    """
    process = Path("/proc", str(pid))
    maps = _text(process / "maps")
    arguments = _text(process / "cmdline").split("\0")[:MAX_ARGUMENTS]
    try:
        if "/libjvm.so" in maps:
            return _java(process, arguments)
        executable = (process / "exe").readlink().name
        if re.match(r"node(js)?\b", executable):
            return _node(process, arguments)
        if executable.startswith("python") or ".cpython-" in maps:
            return _python(process, arguments, maps)
        return _go(process)
    except (OSError, ValueError):  # the process has ended, or it belongs to another user
        return set()


def _python(process: Path, arguments: list[str], maps: str) -> set[str]:
    found = _matching(_PYTHON_EXTENSIONS, maps)
    # Without its binary package, psycopg 3 has no compiled module, and loads libpq through ctypes.
    if "asyncpg" not in found and "/libpq.so" in maps and "/_ctypes." in maps:
        found.add("psycopg")
    # Django has no compiled module that would show in the memory map. Look for it on the command line, and in the
    # source files that the command line names.
    if "psycopg" in found and (
        "django" in arguments
        or any(re.search(_DJANGO_SOURCE, _text(path)) for path in _python_entry_points(process, arguments))
    ):
        found.add("django")
    return found


def _python_entry_points(process: Path, arguments: list[str]) -> Iterator[Path]:
    """Yield the files that the arguments may name: scripts, and modules as in `gunicorn shop.wsgi:app`."""
    # Split the arguments into words, because a server that sets its process title has a single argument, such as
    # "gunicorn: worker [shop.wsgi]".
    for word in re.findall(r"[\w./-]+", " ".join(arguments))[:MAX_ARGUMENTS]:
        if word.endswith((".py", "/django-admin")):
            yield _as_seen_by(process, word)
        elif "/" not in word:
            module = word.replace(".", "/")
            yield _as_seen_by(process, f"{module}.py")
            yield _as_seen_by(process, f"{module}/celery.py")


def _node(process: Path, arguments: list[str]) -> set[str]:
    """Detect node-postgres by looking for its package as Node.js would.

    The search covers ``node_modules`` above the script and the working directory, and then NODE_PATH.
    """
    cwd = (process / "cwd").readlink()
    scripts = [cwd / word for word in arguments[1:] if word.endswith((".js", ".cjs", ".mjs", ".ts"))]
    folders = [*(folder for script in scripts for folder in script.parents), cwd, *cwd.parents]
    roots = [str(folder / "node_modules") for folder in folders]
    for variable in _text(process / "environ").split("\0"):
        if variable.startswith("NODE_PATH="):
            roots += filter(None, variable.removeprefix("NODE_PATH=").split(os.pathsep)[:MAX_ARGUMENTS])
    for root in roots:
        packages = _as_seen_by(process, root)
        # The package "postgres" is Postgres.js, another driver. If it is installed, the driver in use is unknown.
        if (packages / "postgres").is_dir():
            break
        if (packages / "pg").is_dir() or (packages / ".pnpm/node_modules/pg").is_dir():
            return {"node-postgres"}
    return set()


def _java(process: Path, arguments: list[str]) -> set[str]:
    names = []
    for descriptor in islice((process / "fd").iterdir(), MAX_OPEN_FILES):
        with contextlib.suppress(OSError):  # the descriptor was closed in the meantime
            names.append(descriptor.readlink().name)
    if "-jar" in arguments[:-1]:
        names += _jar_entries(_as_seen_by(process, arguments[arguments.index("-jar") + 1]))
    found = _matching(_JAVA_LIBRARIES, "\n".join(names))
    return found if "pgjdbc" in found else set()


def _jar_entries(jar: Path) -> list[str]:
    """Return the file names in a jar. They reveal bundled libraries: nested jars (Spring Boot) or class files."""
    import zipfile  # imported late, because only Java programs need it

    with contextlib.suppress(OSError, ValueError, NotImplementedError, zipfile.BadZipFile):
        if jar.is_file():
            with zipfile.ZipFile(jar) as archive:
                return archive.namelist()
    return []


def _go(process: Path) -> set[str]:
    """Search the executable for pgx's import path, which is in the build information even after stripping."""
    with (process / "exe").open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as executable:
        markers = (b"\xff Go buildinf:", b"github.com/jackc/pgx")
        has_pgx = all(executable.find(marker, 0, MAX_EXECUTABLE_BYTES) >= 0 for marker in markers)
    return {"pgx"} if has_pgx else set()


def _matching(patterns: dict[str, str], text: str) -> set[str]:
    return {name for name, pattern in patterns.items() if re.search(pattern, text)}


def _as_seen_by(process: Path, path: str) -> Path:
    """Return a path to the file that ``process`` sees at ``path``, even if it is in another mount namespace."""
    return process / "root" / path.lstrip("/") if path.startswith("/") else process / "cwd" / path


def _text(path: Path) -> str:
    """Return the start of a regular file, or "" if it cannot be read.

    Other kinds of file are skipped, because opening a pipe could block.
    """
    with contextlib.suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                return file.read(MAX_TEXT_BYTES).decode(errors="replace")
    return ""
