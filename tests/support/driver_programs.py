"""A small program for each driver, with gaps into which a test pastes the settings that Outlast prints.

Each program takes its table as an argument, and inserts rows for ever. A line such as `@options@` is a gap.
With its gaps empty, the program has the failure.
"""

from __future__ import annotations

import re
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from textwrap import indent

from skips import require

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.workloads.drivers.kit import KIT
from outlast._internal.postgres.workloads.drivers.toolchains import BUILD_TIMEOUT_S, toolchain
from outlast._internal.results.checkers.programs.advice import (
    DEAD_HOST,
    EXITED,
    NEVER_RECONNECTED,
    READ_ONLY,
    SETTINGS,
)

_PYTHON = """\
import asyncio, os, sys, time
URL, INSERT = os.environ["DATABASE_URL"], f"INSERT INTO {sys.argv[1]} SELECT FROM pg_sleep(0.1)"
"""
_LOOP = """
while True:
    try:
        insert()
    except Exception as error:
        print(sys.argv[1], "failed:", repr(error)[:200])
    time.sleep(0.2)
"""
_ASYNC_LOOP = """
async def main():
    insert = await start()
    while True:
        try:
            await insert()
        except Exception as error:
            print(sys.argv[1], "failed:", repr(error)[:200])
        await asyncio.sleep(0.2)
asyncio.run(main())
"""
PSYCOPG = """
from psycopg_pool import ConnectionPool
pool = ConnectionPool(URL, min_size=1, open=True, timeout=2, reconnect_timeout=2, kwargs=dict(
    @arguments@
))
def insert():
    with pool.connection() as connection:
        connection.execute(INSERT)
"""
ASYNCPG = """
import asyncpg
@function@
async def start():
    pool = await asyncpg.create_pool(URL, min_size=1, max_size=1,
        @arguments@
    )
    async def insert():
        async with pool.acquire() as connection, connection.transaction():
            await connection.execute(INSERT)
    return insert
"""
SQLALCHEMY_PSYCOPG = """
from sqlalchemy import create_engine, text
engine = create_engine(URL.replace("postgresql:", "postgresql+psycopg:"), pool_pre_ping=True,
    @arguments@
)
def insert():
    with engine.begin() as connection:
        connection.execute(text(INSERT))
"""
SQLALCHEMY_ASYNCPG = """
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine
@function@
engine = create_async_engine(URL.replace("postgresql:", "postgresql+asyncpg:"), pool_pre_ping=True,
    @arguments@
)
@listener@
async def start():
    async def insert():
        async with engine.begin() as connection:
            await connection.execute(text(INSERT))
    return insert
"""
DJANGO = """
from django.conf import settings
from django.db import connection
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"],
                         "HOST": os.environ["OUTLAST_HOST"], "CONN_MAX_AGE": None}}
@settings@
settings.configure(DATABASES=DATABASES)
def insert():
    @before_job@
    connection.cursor().execute(INSERT)
"""
NODE = """
const table = process.argv[2];
const pool = new (require("pg").Pool)({
  connectionString: process.env.DATABASE_URL,
  @options@
});
@listeners@
async function insert() {
  const client = await pool.connect();
  try {
    await client.query(`INSERT INTO ${table} SELECT FROM pg_sleep(0.1)`);
  } catch (error) {
    @release@
    throw error;
  }
  client.release();
}
(async () => {
  for (;;) {
    await insert().catch((error) => console.log(table, "failed:", error.message));
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
})();
"""
_JAVA = '''
import java.sql.*;

public class Orders {
    public static void main(String[] arguments) throws Exception {
        @main@
        String password = System.getenv("OUTLAST_PASSWORD");
        String url = System.getenv("JDBC_DATABASE_URL") + "&" + """
            @parameters@
            """.strip();
        OPEN
        Connection connection = null;
        while (true) {
            try {
                if (connection == null || connection.isClosed()) connection = CONNECT;
                try (Statement statement = connection.createStatement()) {
                    statement.execute("INSERT INTO " + arguments[0] + " SELECT FROM pg_sleep(0.1)");
                } finally {
                    RELEASE
                }
            } catch (SQLException error) {
                System.out.println(arguments[0] + " failed: " + error.getMessage());
            }
            Thread.sleep(200);
        }
    }
}
'''
_HIKARI_POOL = '''var properties = new java.util.Properties();
        properties.load(new java.io.StringReader("""
            @properties@
            """));
        var config = new com.zaxxer.hikari.HikariConfig(properties);
        config.setJdbcUrl(url);
        config.setPassword(password);
        config.setMaximumPoolSize(1);
        var pool = new com.zaxxer.hikari.HikariDataSource(config);'''
PGJDBC = (
    _JAVA.replace("OPEN", "")
    .replace("CONNECT", 'DriverManager.getConnection(url, System.getenv("PGUSER"), password)')
    .replace("RELEASE", "")
)
HIKARI = (
    _JAVA.replace("OPEN", _HIKARI_POOL)
    .replace("CONNECT", "pool.getConnection()")
    .replace("RELEASE", "connection.close();")
)
PGX = """
package main

import (
    "context"
    "fmt"
    "net"
    "os"
    "strings"
    "time"

    "github.com/jackc/pgx/v4/pgxpool"
)

var _ net.Dialer

func insert(ctx context.Context, pool *pgxpool.Pool) error {
    @deadline@
    _, err := pool.Exec(ctx, "INSERT INTO "+os.Args[1]+" SELECT FROM pg_sleep(0.1)")
    return err
}

func main() {
    config, _ := pgxpool.ParseConfig(os.Getenv("DATABASE_URL") + "?" + strings.TrimSpace(`
        @parameters@
    `))
    @configuration@
    pool, _ := pgxpool.ConnectConfig(context.Background(), config)
    for {
        if err := insert(context.Background(), pool); err != nil {
            fmt.Println(os.Args[1], "failed:", err)
        }
        time.Sleep(200 * time.Millisecond)
    }
}
"""


@dataclass(frozen=True)
class DriverProgram:
    """A program's source, and what Outlast should find in its process.

    Attributes:
        gaps: For each cause, the gaps that take its settings, in the order in which they are printed.
        kit_driver: The driver of the kit whose toolchain builds it, or "" for Python.
    """

    source: str
    drivers: set[str]
    gaps: dict[str, tuple[str, ...]]
    kit_driver: str = ""


_ARGUMENTS = {DEAD_HOST: ("arguments",), READ_ONLY: ("arguments",)}
_JDBC = {DEAD_HOST: ("parameters", "main"), READ_ONLY: ("parameters", "main")}
PROGRAMS = {
    "psycopg": DriverProgram(_PYTHON + PSYCOPG + _LOOP, {"psycopg"}, _ARGUMENTS),
    "asyncpg": DriverProgram(
        _PYTHON + ASYNCPG + _ASYNC_LOOP, {"asyncpg"}, _ARGUMENTS | {DEAD_HOST: ("function", "arguments")}
    ),
    "SQLAlchemy with psycopg": DriverProgram(
        _PYTHON + SQLALCHEMY_PSYCOPG + _LOOP, {"sqlalchemy", "psycopg"}, _ARGUMENTS
    ),
    "SQLAlchemy with asyncpg": DriverProgram(
        _PYTHON + SQLALCHEMY_ASYNCPG + _ASYNC_LOOP,
        {"sqlalchemy", "asyncpg"},
        _ARGUMENTS | {DEAD_HOST: ("function", "arguments", "listener")},
    ),
    "Django": DriverProgram(
        _PYTHON + DJANGO + _LOOP,
        {"django", "psycopg"},
        {DEAD_HOST: ("settings",), READ_ONLY: ("settings",), NEVER_RECONNECTED: ("before_job",)},
    ),
    "node-postgres": DriverProgram(
        NODE,
        {"node-postgres"},
        {DEAD_HOST: ("options", "release"), READ_ONLY: ("options",), EXITED: ("listeners",)},
        "node-pg",
    ),
    "pgjdbc": DriverProgram(PGJDBC, {"pgjdbc"}, _JDBC, "pgjdbc"),
    "pgjdbc with HikariCP": DriverProgram(
        HIKARI, {"pgjdbc", "hikaricp"}, _JDBC | {DEAD_HOST: ("parameters", "main", "properties")}, "pgjdbc"
    ),
    "pgx": DriverProgram(
        PGX, {"pgx"}, {DEAD_HOST: ("configuration", "deadline"), READ_ONLY: ("parameters",)}, "pgx"
    ),
}
_FILE_NAMES = {"": "orders.py", "node-pg": "orders.cjs", "pgjdbc": "Orders.java", "pgx": "orders.go"}


def source_with_fixes(stack: str, rules: list[str]) -> str:
    """Return a program with the printed settings of these causes."""
    program = PROGRAMS[stack]
    code = {"release": "client.release();"}
    for rule in rules:
        if stack in SETTINGS[rule]:
            code |= zip(program.gaps[rule], (setting.code for setting in SETTINGS[rule][stack]), strict=True)
    return re.sub(r"(?m)^( *)@(\w+)@$", lambda gap: indent(code.get(gap[2], ""), gap[1]), program.source)


def build_program(stack: str, rules: list[str], folder: Path) -> list[str]:
    """Build a program with the fixes for these causes, and return its command. Its table is the folder's name."""
    name = PROGRAMS[stack].kit_driver
    folder.mkdir()
    (folder / _FILE_NAMES[name]).write_text(source_with_fixes(stack, rules))
    command = (sys.executable, _FILE_NAMES[name])
    if name:
        driver = replace(next(each for each in KIT if each.name == name), sources=(_FILE_NAMES[name],))
        if stack == "pgjdbc":  # the JVM opens every jar on its class path
            driver = replace(driver, libraries=("postgresql", "postgresql"))
        try:
            tools = toolchain(driver)
        except UnavailableError as error:
            require(error.message)
        if tools.compile:
            subprocess.run(tools.compile, cwd=folder, check=True, timeout=scaled(BUILD_TIMEOUT_S))
        command = tools.run
    return ["env", "-C", folder.name, *command, folder.name]
