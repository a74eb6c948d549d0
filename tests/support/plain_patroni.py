"""Three Patroni nodes and etcd on loopback, set up without Outlast. Each watchdog device is a plain file."""

from __future__ import annotations

import base64
import contextlib
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psutil
import psycopg
import yaml
from program import ORDINARY
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.builds.install import find

NODES = ("db1", "db2", "db3")
SCOPE = "shop"
_BIN = Path(sys.executable).parent


class PlainPatroni:
    """The files exist at once, and the processes within ``running()``."""

    def __init__(self, folder: Path, dcs: dict[str, Any], own: dict[str, Any]) -> None:
        self.folder = folder
        self.files = [f"{node}.yml" for node in NODES]
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.committed: dict[int, float] = {}
        self._ids = itertools.count()
        with contextlib.ExitStack() as stack:
            self.ports = {
                name: stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                for name in ("etcd", "peer", *NODES, *(f"{node}-api" for node in NODES))
            }
        for node in NODES:
            api, server = self._address(f"{node}-api"), self._address(node)
            document = {
                "scope": SCOPE,
                "name": node,
                "restapi": {"listen": api, "connect_address": api},
                "etcd3": {"host": self._address("etcd")},
                "bootstrap": {
                    "dcs": {"ttl": 30, "loop_wait": 1, "retry_timeout": 5, **dcs},
                    "initdb": ["no-sync"],
                },
                "postgresql": {
                    "listen": server,
                    "connect_address": server,
                    "data_dir": str(folder / node),
                    "pgpass": str(folder / f"{node}.pgpass"),
                    "basebackup": [{"checkpoint": "fast"}, "no-sync"],
                    "authentication": {
                        "superuser": {"username": "postgres"},
                        "replication": {"username": "rep"},
                    },
                    "parameters": {
                        "unix_socket_directories": "",
                        "shared_buffers": "16MB",
                        **own.get("parameters", {}),
                    },
                },
                "watchdog": {
                    "mode": own.get("watchdog", "off"),
                    "driver": "testing",
                    "device": str(self.device(node)),
                },
            }
            (folder / f"{node}.yml").write_text(yaml.safe_dump(document, sort_keys=False))

    def _address(self, name: str) -> str:
        return f"127.0.0.1:{self.ports[name]}"

    def device(self, node: str) -> Path:
        return self.folder / f"{node}.watchdog"

    def _spawn(self, name: str, *argv: str | Path) -> None:
        env = {**os.environ, "PATH": f"{find(None).bin_dir}:{_BIN}:{os.environ['PATH']}"}
        with (self.folder / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                [*(ORDINARY if os.geteuid() == 0 else []), *argv],
                cwd=self.folder,
                env=env,
                stdout=log,
                stderr=log,
            )

    def start(self, node: str) -> None:
        self._spawn(node, sys.executable, "-m", "patroni", f"{node}.yml")

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()
        with contextlib.suppress(FileNotFoundError, psutil.NoSuchProcess):
            server = psutil.Process(int((self.folder / name / "postmaster.pid").read_text().split()[0]))
            server.send_signal(signal.SIGQUIT)
            until(lambda: server.status() == psutil.STATUS_ZOMBIE, f"{name} to stop")

    def systemctl(self, verb: str, node: str) -> None:
        """Send the signals that Patroni's systemd unit does."""
        self.processes[node].send_signal({"reload": signal.SIGHUP, "restart": signal.SIGTERM}[verb])
        if verb == "restart":
            self.processes[node].wait(scaled(60))
            self.start(node)

    def patronictl(self, *arguments: str) -> str:
        argv = [_BIN / "patronictl", "-c", self.folder / self.files[0], *arguments]
        return subprocess.check_output(argv, text=True, timeout=scaled(90))

    def request(self, name: str, path: str, body: object = None) -> Any:
        with contextlib.closing(HTTPConnection(self._address(name), timeout=scaled(10))) as connection:
            try:
                connection.request("POST" if body else "GET", path, json.dumps(body) if body else None)
                return json.load(connection.getresponse())
            except OSError:
                return {}

    def members(self, *roles: str) -> list[dict[str, Any]]:
        asked = next(node for node in NODES if node in self.processes)
        members = self.request(f"{asked}-api", "/cluster").get("members", [])
        return [one for one in members if not roles or one["role"] in roles]

    def _connect(self, node: str | None = None) -> psycopg.Connection[Any]:
        ports = [str(self.ports[one]) for one in ([node] if node else NODES)]
        return psycopg.connect(
            host=",".join("127.0.0.1" for _ in ports),
            port=",".join(ports),
            user="postgres",
            target_session_attrs="any" if node else "read-write",
            connect_timeout=5,
            autocommit=True,
        )

    def sql(self, statement: str, node: str | None = None) -> list[Any]:
        """Return the first column from a node or the primary, or nothing if that is down."""
        with contextlib.suppress(psycopg.OperationalError), self._connect(node) as connection:
            cursor = connection.execute(statement.encode())
            return [row[0] for row in cursor] if cursor.description else []
        return []

    def healthy(self) -> str:
        """Wait until both standbys stream, and return the primary."""

        def primary() -> str:
            streaming = self.sql("SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'")
            rest = set(NODES) - set(streaming)
            states = sorted(one["state"] for one in self.members())
            if len(rest) > 1 or states != ["running", "streaming", "streaming"]:
                return ""
            is_synchronous = self.request("db1-api", "/config").get("synchronous_mode")
            return rest.pop() if not is_synchronous or self.members("sync_standby", "quorum_standby") else ""

        return until(primary, "a healthy cluster", 60, 0.3)

    def fail_over(self) -> str:
        """Kill the primary, and return its successor. The leader key is deleted to save the wait for its ttl."""
        old = self.healthy()
        for node in NODES:  # asynchronous replication may lose the rest by design
            until(lambda node=node: not self.missing(node), f"{node} to have every write", poll_s=0.2)
        self.kill(old)
        key = base64.b64encode(f"/service/{SCOPE}/leader".encode()).decode()
        self.request("etcd", "/v3/kv/deleterange", {"key": key})
        until(lambda: self.sql("SELECT 1"), "a new primary", 45, 0.3)
        self.start(old)
        return self.healthy()

    def missing(self, node: str) -> set[int]:
        return set(self.committed) - set(self.sql("SELECT id FROM writes", node))

    def await_write(self) -> None:
        count = len(self.committed)
        until(lambda: len(self.committed) > count + 1, "a commit", 30)

    @contextlib.contextmanager
    def load(self) -> Iterator[list[float]]:
        """Write continuously. Yields the times of the errors."""
        done, errors = threading.Event(), list[float]()

        def write() -> None:
            while not done.wait(0.1):
                try:
                    with self._connect() as connection:
                        while not done.wait(0.02):
                            connection.execute("INSERT INTO writes VALUES (%s)", [number := next(self._ids)])
                            self.committed[number] = time.monotonic()
                except psycopg.OperationalError:
                    errors.append(time.monotonic())

        pool = ThreadPoolExecutor(1)
        writer = pool.submit(write)
        try:
            self.await_write()
            yield errors
            self.await_write()
        finally:
            done.set()
            pool.shutdown(wait=False)
            writer.result(scaled(20))

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        url = f"http://{self._address('etcd')}"
        try:
            self._spawn(
                *("etcd", "etcd", "--unsafe-no-fsync", f"--listen-peer-urls=http://{self._address('peer')}"),
                *(f"--listen-client-urls={url}", f"--advertise-client-urls={url}"),
            )
            until(lambda: self.request("etcd", "/version"), "etcd", poll_s=0.1)
            self.start(NODES[0])
            until(lambda: self.members("leader"), "the first primary", 60, 0.3)
            self.sql("CREATE TABLE writes (id int PRIMARY KEY)")
            for node in NODES[1:]:
                self.start(node)
            self.healthy()
            yield
        finally:
            for name in list(self.processes):
                self.kill(name)
