"""One PostgreSQL server on a host, run without a manager: start, stop, base backup, rewind, promote.

Managers of their own (Patroni, pg_auto_failover) do these things themselves; plain streaming replication,
Pgpool-II and tests use this.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from psycopg.conninfo import make_conninfo

from outlast.errors import ClusterError, StalledError
from outlast.files import last_lines
from outlast.hosts.agent import exit_watch
from outlast.hosts.base import Completed, Host, Program
from outlast.pace import scaled
from outlast.plugins.postgres.builds.install import PostgresInstall
from outlast.plugins.postgres.servers.seed import POSTGRES_UID, SUPERUSER
from outlast.systems.credentials import PASSFILE

SOCKET_DIR: Final = "/run"
NODE_SETTING: Final = "outlast.node"
"""The parameter that each server must set to its node's name, so that a reply identifies the node."""

LOG: Final = "log/postgresql.log"
"""Where a server's own output goes: its log, unless it has a logging collector."""


@dataclass(frozen=True, slots=True)
class PostgresServer:
    """One server, with its data in ``data`` in its host's directory. Passwords come from the host's passfile."""

    host: Host
    install: PostgresInstall
    port: int = 5432

    @property
    def data(self) -> Path:
        """The data directory."""
        return self.host.folder / "data"

    @property
    def passfile(self) -> Path:
        """The host's own copy of the passwords."""
        return self.host.folder / PASSFILE

    async def configure(self, parameters: Mapping[str, str], hba: Sequence[str]) -> None:
        """Write postgresql.conf, these parameters and no others, and pg_hba.conf; takes effect at start."""
        settings = {
            "listen_addresses": "*",
            "port": str(self.port),
            "unix_socket_directories": SOCKET_DIR,
            **parameters,
        }
        lines = "".join(f"{key} = {quote(value)}\n" for key, value in settings.items())
        await self.host.put("data/postgresql.conf", lines.encode())
        await self.host.put("data/pg_hba.conf", "".join(f"{line}\n" for line in hba).encode())

    async def become_standby_of(self, primary: str, user: str, slot: str) -> None:
        """Configure this stopped server to follow the server at the address ``primary``."""
        lines = {
            "primary_conninfo": conninfo(
                primary, self.port, user, passfile=str(self.passfile), application_name=self.host.name
            ),
            "primary_slot_name": slot,
            "recovery_target_timeline": "latest",
        }
        with (self.data / "postgresql.conf").open("a") as file:
            file.writelines(f"{key} = {quote(value)}\n" for key, value in lines.items())
        await self.host.put("data/standby.signal", b"")

    async def start(self, timeout_s: float) -> None:
        """Start the server and wait until it accepts connections, as a standby also.

        Raises ClusterError with its last log lines when it does not in time.
        """
        await self._forget_pid()
        # pg_ctl hands both paths to a shell, so they are given from the host's folder, where programs start.
        done = await self._run("pg_ctl", "start", "-D", "data", "-l", LOG, "-w",
                               "-t", str(max(1, int(scaled(timeout_s)))), timeout_s=timeout_s + 5)  # fmt: skip
        # When a standby ends at once, pg_ctl takes that for a recovery that was told to shut it down, and exits with 0.
        if done.code != 0 or not (pids := await self.pids()):
            raise ClusterError(
                f"PostgreSQL did not start on {self.host.name}: {done.stderr.strip()}\n"
                f"{last_lines(log_file(self.host.folder))}"
            )
        exit_watch.watch(
            exit_watch.WatchedProgram(self.host, "postgres", pids[0], log_file(self.host.folder))
        )

    async def stop(self, timeout_s: float, mode: str = "fast") -> None:
        """Stop the server; mode as in pg_ctl: smart, fast or immediate. Raises ClusterError when it won't."""
        exit_watch.unwatch(self.host, "postgres")
        done = await self._run("pg_ctl", "stop", "-D", str(self.data), "-m", mode, "-w", "-t",
                               str(max(1, int(scaled(timeout_s)))), timeout_s=timeout_s + 5)  # fmt: skip
        if done.code != 0 and await self.pids():
            raise StalledError(
                f"PostgreSQL did not stop on {self.host.name} within {scaled(timeout_s):g} s: {done.stderr.strip()}"
            )

    async def promote(self, timeout_s: float) -> None:
        """Make a standby the primary of a new timeline. Raises ClusterError when it does not happen."""
        done = await self._run("pg_ctl", "promote", "-D", str(self.data), "-w", "-t",
                               str(max(1, int(scaled(timeout_s)))), timeout_s=timeout_s + 5)  # fmt: skip
        if done.code != 0:
            raise StalledError(f"promotion failed on {self.host.name}: {done.stderr.strip()}")

    async def reload(self) -> None:
        """Have a running server read its files again. Raises ClusterError when none runs."""
        done = await self._run("pg_ctl", "reload", "-D", str(self.data), timeout_s=10.0)
        if done.code != 0:
            raise ClusterError(f"cannot reload the configuration on {self.host.name}: {done.stderr.strip()}")

    async def base_backup(self, primary: str, user: str, timeout_s: float) -> None:
        """Replace this stopped server's data, once a copy of ``primary`` is complete. Raises ClusterError."""
        new = self.data.with_name("data.new")
        await asyncio.to_thread(shutil.rmtree, new, ignore_errors=True)
        done = await self._run("pg_basebackup", "-D", str(new), "-d", conninfo(primary, self.port, user),
                               "-X", "stream", "-c", "fast", "--no-sync", timeout_s=timeout_s)  # fmt: skip
        if done.code != 0:
            raise ClusterError(f"the base backup for {self.host.name} failed: {done.stderr.strip()}")
        await asyncio.to_thread(shutil.rmtree, self.data, ignore_errors=True)
        new.rename(self.data)

    async def rewind(self, primary: str, user: str, timeout_s: float) -> str:
        """Run pg_rewind, which also copies the primary's configuration, and return its output. Raises ClusterError."""
        await self._forget_pid()
        done = await self._run("pg_rewind", "-D", str(self.data),
                               f"--source-server={conninfo(primary, self.port, user, dbname='postgres')}",
                               timeout_s=timeout_s)  # fmt: skip
        if done.code != 0:
            raise ClusterError(f"pg_rewind on {self.host.name} failed: {done.stderr.strip()}")
        return done.stderr.strip()

    async def ask(
        self, address: str, sql: str, timeout_s: float, user: str = SUPERUSER, database: str = "postgres"
    ) -> str:
        """Run SQL on ``address`` from this host, over the lab's network, and return the output. Raises ClusterError."""
        done = await self._run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-c", sql, "-d",
                               conninfo(address, self.port, user, dbname=database),
                               timeout_s=timeout_s)  # fmt: skip
        if done.code != 0:
            raise ClusterError(f"query from {self.host.name} to {address} failed: {done.stderr.strip()}")
        return done.stdout.strip()

    async def control_data(self) -> dict[str, str]:
        """Return the fields that pg_controldata prints. Raises ClusterError."""
        done = await self._run("pg_controldata", "-D", str(self.data), timeout_s=10.0)
        if done.code != 0:
            raise ClusterError(f"cannot read the data directory of {self.host.name}: {done.stderr.strip()}")
        pairs = (line.split(":", 1) for line in done.stdout.splitlines() if ":" in line)
        return {key.strip(): value.strip() for key, value in pairs}

    @property
    def is_standby(self) -> bool:
        """Whether the data directory contains standby.signal."""
        return (self.data / "standby.signal").exists()

    @property
    def is_ready(self) -> bool:
        """Whether postmaster.pid reports that the server accepts connections."""
        try:
            return "ready" in (self.data / "postmaster.pid").read_text().splitlines()[-1]
        except (OSError, IndexError):
            return False

    async def pids(self) -> list[int]:
        """Return the pid of the postmaster, in the host's namespace; [] when it does not run."""
        return await postmaster_pids(self.host, self.data)

    async def _forget_pid(self) -> None:
        """Remove the lock file of a server that does not run: a program that has its pid now would pass for it."""
        if not await self.pids():
            (self.data / "postmaster.pid").unlink(missing_ok=True)

    async def kill(self) -> None:
        """End the postmaster and all of its processes at once."""
        await self.host.signal(signal.SIGKILL, pids=await self.pids(), tree=True)

    async def utility(self, program: str, *arguments: str, timeout_s: float) -> None:
        """Run one of PostgreSQL's programs in the host's folder. Raises ClusterError with the end of its output."""
        done = await self._run(program, *arguments, timeout_s=timeout_s)
        if done.code != 0:
            said = " ".join((done.stdout + done.stderr).split())[-600:]
            raise ClusterError(f"{program} failed on {self.host.name}: {said}")

    async def _run(self, program: str, *arguments: str, timeout_s: float) -> Completed:
        return await self.host.run(
            Program(
                program,
                [self.install.program(program), *arguments],
                LOG,
                env={"PGPASSFILE": str(self.passfile)},
                uid=POSTGRES_UID,
            ),
            timeout_s=timeout_s,
        )


def conninfo(address: str, port: int | str, user: str, **others: str) -> str:
    """Return a connection string without a password, each value as libpq quotes it. others: further parameters."""
    return make_conninfo("", host=address, port=port, user=user, connect_timeout=5, **others)


def log_file(folder: Path) -> Path:
    """Return the current log of the server in a host's directory, which ``logging_collector`` may have chosen."""
    data = folder / "data"
    try:
        written = dict(line.split(" ", 1) for line in (data / "current_logfiles").read_text().splitlines())
    except (OSError, ValueError):
        return folder / LOG
    path = written.get("stderr") or next(iter(written.values()), None)
    return Path(os.path.normpath(data / path)) if path else folder / LOG


def quote(value: str) -> str:
    """Return a value quoted for postgresql.conf."""
    return "'" + value.replace("\\", "\\\\").replace("'", "''") + "'"


async def postmaster_pids(host: Host, data: Path) -> list[int]:
    """Return the postmaster's pid from its lock file when that process lives; else []."""
    try:
        pid = int((data / "postmaster.pid").read_text().split("\n", 1)[0])
    except (OSError, ValueError):
        return []
    # After a host's restart the number may be another program's.
    running = await host.processes()
    return [
        process.pid
        for process in running
        if process.pid == pid and process.name == "postgres" and process.state != "Z"
    ]
