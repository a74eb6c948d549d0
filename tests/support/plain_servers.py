"""A primary and a standby on loopback, set up without Outlast, as a user's own would be."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg
from program import ORDINARY
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.builds.install import find

_AS_USER = ORDINARY if os.geteuid() == 0 else []
_SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
wal_level = logical
shared_buffers = 16MB
fsync = off
"""


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@dataclass
class PlainServers:
    """The user ``app`` has pg_monitor and may create a schema."""

    folder: Path
    programs: Path
    ports: dict[str, int] = field(default_factory=lambda: {"db1": _free_port(), "db2": _free_port()})

    def dsn(self, *nodes: str, user: str = "app") -> str:
        ports = [str(self.ports[node]) for node in nodes or self.ports]
        return (
            f"host={','.join('127.0.0.1' for _ in ports)} port={','.join(ports)} user={user} dbname=postgres"
        )

    def sql(self, *statements: str, node: str = "db1") -> list[tuple[Any, ...]]:
        """Run statements as the superuser, and return the rows of the last."""
        dsn = self.dsn(node, user="postgres")
        with psycopg.connect(dsn, autocommit=True, options="-c synchronous_commit=local") as connection:
            cursors = [connection.execute(statement.encode()) for statement in statements]
            return cursors[-1].fetchall() if cursors[-1].description else []

    def wait_for(self, names: str) -> None:
        """Set synchronous_standby_names."""
        self.sql(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'", "SELECT pg_reload_conf()")
        until(lambda: self.sql("SHOW synchronous_standby_names") == [(names,)], "the reload")

    def settle(self) -> None:
        """Wait until the standby has replayed everything."""
        ((lsn,),) = self.sql("SELECT pg_current_wal_flush_lsn()")
        until(lambda: self.sql(f"SELECT pg_last_wal_replay_lsn() >= '{lsn}'", node="db2")[0][0], "the replay")

    def run(self, program: str, *arguments: str | Path) -> None:
        argv = [*_AS_USER, self.programs / program, *arguments]
        subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, timeout=scaled(120))

    def start(self, node: str) -> None:
        options = f"-p {self.ports[node]} -c cluster_name={node}"
        self.run(
            "pg_ctl", "start", "-D", self.folder / node, "-l", self.folder / f"{node}.log", "-o", options
        )

    def stop(self, node: str) -> None:
        self.run("pg_ctl", "stop", "-D", self.folder / node, "-m", "immediate")

    @contextlib.contextmanager
    def standby(self, node: str, *, upstream: str) -> Iterator[None]:
        """Run a standby during a with block."""
        source = self.dsn(upstream, user="postgres")
        self.run("pg_basebackup", "-d", source, "-D", self.folder / node, "-R", "-c", "fast", "--no-sync")
        self.ports.setdefault(node, _free_port())
        self.start(node)
        try:
            streams = "SELECT 1 FROM pg_stat_replication WHERE replay_lsn IS NOT NULL AND application_name ="
            until(lambda: self.sql(f"{streams} '{node}'", node=upstream), f"{node} to stream")
            yield
        finally:
            self.stop(node)

    @contextlib.contextmanager
    def client(self, program: str, name: str, *arguments: str | Path) -> Iterator[None]:
        """Run a replication client under an application_name, once it has reported a position."""
        dsn = f"{self.dsn('db1', user='postgres')} application_name={name}"
        reported = f"SELECT 1 FROM pg_stat_replication WHERE application_name = '{name}'"
        with subprocess.Popen([self.programs / program, "-d", dsn, "-s", "1", *arguments]) as process:
            try:
                until(lambda: self.sql(f"{reported} AND write_lsn IS NOT NULL"), f"{name} to stream")
                yield
            finally:
                process.kill()
        until(lambda: not self.sql(reported), f"{name} to be gone")


@contextlib.contextmanager
def plain_servers(folder: Path, *, tls: bool = False) -> Iterator[PlainServers]:
    """Run db1 and its standby db2 during a with block. With ``tls``, the build must support TLS."""
    servers = PlainServers(folder, find(None, tls=tls).bin_dir)
    servers.run("initdb", "-D", folder / "db1", "-U", "postgres", "-A", "trust", "--no-sync")
    with (folder / "db1" / "postgresql.conf").open("a") as file:
        file.write(_SETTINGS)
    with contextlib.ExitStack() as stack:
        servers.start("db1")
        stack.callback(servers.stop, "db1")
        servers.sql("CREATE ROLE app LOGIN IN ROLE pg_monitor", "GRANT CREATE ON DATABASE postgres TO app")
        stack.enter_context(servers.standby("db2", upstream="db1"))
        yield servers
