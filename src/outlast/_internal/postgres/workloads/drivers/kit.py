"""The PostgreSQL client drivers for which Outlast ships a test program, and the setups in which they are tested.

A setup is a driver with one set of settings, such as ``pgx-hardened``.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.extras import pip_install_command
from outlast._internal.postgres.workloads.drivers.orders import HARDENED

PROGRAMS: Final = Path(__file__).with_name("programs")


@dataclass(frozen=True, slots=True)
class Driver:
    """A PostgreSQL driver and its test program.

    Attributes:
        sources: The program's files in ``PROGRAMS``, with the main file first.
        libraries: The jars, Go import paths, npm packages or Python distributions that the program needs.
        install: The command that installs the program's dependencies.
        settings: The names of the driver configurations that the program supports, such as "documented".
    """

    name: str
    title: str
    language: str
    sources: tuple[str, ...]
    libraries: tuple[str, ...]
    install: str
    settings: tuple[str, ...] = ("documented", HARDENED)

    def snippets(self) -> dict[str, str]:
        """Return, by name, the source code of the driver configurations that have marker comments in the program."""
        source = (PROGRAMS / self.sources[0]).read_text(encoding="utf-8")
        marked = dict(
            re.findall(r"(?://|#) begin (\w+) settings\n(.*?)\s*(?://|#) end of settings", source, re.S)
        )
        return {name: textwrap.dedent(marked[name]).expandtabs(4) for name in self.settings if name in marked}


def _python(name: str, title: str, *libraries: str) -> Driver:
    sources = (f"with_{name}.py", "clients.py")
    return Driver(name, title, "Python", sources, libraries, pip_install_command(libraries[0]))


KIT: Final = (
    Driver(
        "pgjdbc",
        "pgjdbc with HikariCP",
        "Java",
        ("Orders.java",),
        ("postgresql", "HikariCP", "slf4j-api"),
        "apt install default-jdk-headless libpostgresql-jdbc-java libhikaricp-java",
        ("documented", "one-host", "blind-retry", HARDENED),
    ),
    Driver(
        "pgx",
        "pgx with pgxpool",
        "Go",
        ("with_pgx.go", "clients.go"),
        ("github.com/jackc/pgx/v4",),
        "apt install golang-go golang-github-jackc-pgx-v4-dev",
    ),
    Driver(
        "go-pq",
        "lib/pq with database/sql",
        "Go",
        ("with_pq.go", "clients.go"),
        ("github.com/lib/pq",),
        "apt install golang-go golang-github-lib-pq-dev",
        ("documented",),
    ),
    Driver("node-pg", "node-postgres", "JavaScript", ("with_pg.cjs",), ("pg",), "npm install --global pg"),
    _python("psycopg", "psycopg with psycopg_pool", "psycopg-pool", "psycopg"),
    _python("asyncpg", "asyncpg with its connection pool", "asyncpg"),
    _python("sqlalchemy", "SQLAlchemy with psycopg", "sqlalchemy", "psycopg"),
    Driver("libpq", "libpq", "C", ("with_libpq.c",), (), "apt install gcc libc6-dev libpq-dev"),
)

SETUPS: Final[Mapping[str, tuple[Driver, str]]] = {
    f"{driver.name}-{settings}": (driver, settings) for driver in KIT for settings in driver.settings
}
"""Maps a name such as ``pgx-hardened`` to its driver and the name of the driver's configuration."""
