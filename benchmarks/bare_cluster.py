"""The baseline for ``bench bringup``: bare streaming replication.

It does what a short shell script would: it copies the same initdb seed, starts the primary, takes all base backups
in parallel, starts the standbys, and polls until they stream. It uses loopback and trust authentication, with no
manager, etcd, namespaces or passwords. The settings for fsync, checkpoints and --no-sync copies match those of a
lab.
"""

from __future__ import annotations

import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg

from benchmarks.bare_postgres import free_port, unprivileged
from outlast._internal.postgres.builds.install import PostgresInstall

_SETTINGS = (
    "listen_addresses = '127.0.0.1'\nunix_socket_directories = ''\nwal_level = replica\nmax_wal_senders = 12\n"
    "max_connections = 100\nshared_buffers = 64MB\nwal_log_hints = on\nwal_keep_size = 128MB\nfsync = on\n"
)
_TRUST = "host all all 127.0.0.1/32 trust\nhost replication all 127.0.0.1/32 trust\n"
_STREAM_TIMEOUT_S = 60.0
_POLL_S = 0.02


class BareCluster:
    """A primary and its standbys in one directory."""

    def __init__(self, folder: Path, install: PostgresInstall, seed: Path, nodes: int) -> None:
        self._folder = folder
        self._install = install
        self._seed = seed
        self._data = [folder / f"node-{number}" for number in range(1, nodes + 1)]
        self._ports = [free_port() for _ in range(nodes)]

    def up(self) -> None:
        """Create and start the servers, and wait until all standbys stream."""
        self._folder.mkdir()
        primary, *standbys = self._data
        subprocess.run(["cp", "-a", "--reflink=auto", "--sparse=always", self._seed, primary], check=True)
        (primary / "postgresql.conf").write_text(_SETTINGS)
        (primary / "pg_hba.conf").write_text(_TRUST)
        self._wait([self._start(primary, self._ports[0])])
        self._wait([self._backup(data) for data in standbys])
        self._wait([self._start(*one) for one in zip(standbys, self._ports[1:], strict=True)])
        self._wait_for_streaming(len(standbys))

    def down(self) -> None:
        """End all servers at once and remove their files."""
        self._wait([self._spawn("pg_ctl", "stop", "-D", data, "-m", "immediate") for data in self._data])
        shutil.rmtree(self._folder)

    def _start(self, data: Path, port: int) -> subprocess.Popen[bytes]:
        return self._spawn("pg_ctl", "start", "-w", "-D", data, "-l", f"{data}.log", "-o", f"-p {port}")

    def _backup(self, data: Path) -> subprocess.Popen[bytes]:
        source = f"host=127.0.0.1 port={self._ports[0]} user=postgres application_name={data.name}"
        return self._spawn(
            "pg_basebackup", "-D", data, "-d", source, "-X", "stream", "-c", "fast", "-R", "--no-sync"
        )

    def _wait_for_streaming(self, standbys: int) -> None:
        deadline = time.monotonic() + _STREAM_TIMEOUT_S
        query = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
        with psycopg.connect(
            f"host=127.0.0.1 port={self._ports[0]} user=postgres", autocommit=True
        ) as connection:
            while (row := connection.execute(query).fetchone()) != (standbys,):
                if time.monotonic() > deadline:
                    raise TimeoutError(f"expected {standbys} streaming standbys, got {row}")
                time.sleep(_POLL_S)

    def _spawn(self, program: str, *words: str | Path) -> subprocess.Popen[bytes]:
        command = unprivileged(self._install.program(program), *words)
        return subprocess.Popen(command, stdout=subprocess.DEVNULL, start_new_session=True)

    @staticmethod
    def _wait(processes: list[subprocess.Popen[bytes]]) -> None:
        for process in processes:
            if process.wait(timeout=60) != 0:
                raise RuntimeError(f"{process.args!r} exited with status {process.returncode}")


@contextmanager
def bare_cluster(folder: Path, install: PostgresInstall, seed: Path, nodes: int) -> Iterator[BareCluster]:
    """Yield a cluster that has not been started, and remove it after the block."""
    cluster = BareCluster(folder, install, seed, nodes)
    try:
        yield cluster
    finally:
        if folder.exists():
            cluster.down()
