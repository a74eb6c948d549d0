"""Runs a project from ``outlast export compose`` with plain Docker Compose, without Outlast."""

from __future__ import annotations

import json
import subprocess
import urllib.request
from collections.abc import Sequence
from pathlib import Path

import psycopg
from ruamel.yaml import YAML

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.lab.hosts.docker import compose
from raftlog.testing.ports import free_ports


def with_ports(cluster: str, settings: Sequence[str]) -> list[str]:
    """Return settings of a cluster with a free port for each node."""
    names = [node.name for node in load_cluster(cluster, settings).nodes]
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    return [*settings, f"ports={json.dumps(ports)}"]


class Project:
    """A project's directory, controlled with whichever of the two Compose programs is installed."""

    def __init__(self, folder: Path, spec: ClusterSpec) -> None:
        self._folder, self._spec = folder, spec
        self._program = compose.program()
        lines = (folder / ".env").read_text().splitlines()
        self._password = next(line.partition("=")[2] for line in lines if line.startswith("APP_PASSWORD"))

    def ask(self, *words: str) -> str:
        """Run a Compose command and return its output. Raises RuntimeError with its error message if it fails."""
        argv = [*self._program, *words]
        done = subprocess.run(
            argv, cwd=self._folder, capture_output=True, text=True, timeout=300, check=False
        )
        if done.returncode:
            raise RuntimeError(f"{' '.join(argv)}: {done.stderr.strip()}")
        return done.stdout.strip()

    def build(self) -> None:
        """Build the image on the host's network, because the daemon may have none. The first build takes minutes."""
        services = YAML(typ="safe").load(self._folder / "docker-compose.yml")["services"]
        image = next(service["image"] for service in services.values() if "build" in service)
        argv = ["docker", "build", "--quiet", "--network=host", f"--tag={image}", str(self._folder)]
        subprocess.run(argv, check=True, capture_output=True)

    def up(self) -> None:
        """Start every service except Grafana, whose image would need a registry."""
        names = [name for name in self.ask("config", "--services").split() if "grafana" not in name]
        self.ask("up", "--detach", "--no-build", *names)

    def down(self) -> None:
        """Remove it with its files."""
        self.ask("down", "--volumes", "--remove-orphans", "--timeout=1")

    def write(self, value: int, without: str = "") -> str:
        """Write a value on the primary and return that node's name, or "" if no node accepts writes."""
        for node in self._spec.nodes:
            if node.name != without:
                try:
                    with self._connect(node.name) as connection:
                        connection.execute("CREATE TABLE IF NOT EXISTS written (value int PRIMARY KEY)")
                        connection.execute("INSERT INTO written VALUES (%s)", (value,))
                    return node.name
                except psycopg.Error:
                    continue
        return ""

    def written(self, node: str) -> list[int]:
        """Return the values on a node, or [] if it does not respond."""
        try:
            with self._connect(node) as connection:
                return [value for (value,) in connection.execute("SELECT value FROM written ORDER BY value")]
        except psycopg.Error:
            return []

    def _connect(self, node: str) -> psycopg.Connection[tuple[int]]:
        port = next(one.port for one in self._spec.nodes if one.name == node)
        assert port is not None, "querying Compose for the port takes half a second"
        return psycopg.connect(
            host="127.0.0.1", port=port, user=self._spec.user, password=self._password, dbname=self._spec.database,
            connect_timeout=2, options="-c statement_timeout=3000",
        )  # fmt: skip

    def watched(self) -> set[str]:
        """Return the jobs that Prometheus scrapes successfully."""
        url = f"http://{self.ask('port', 'prometheus', '9090')}/api/v1/query?query=up"
        try:
            with urllib.request.urlopen(url, timeout=5) as answer:
                return {
                    one["metric"]["job"]
                    for one in json.load(answer)["data"]["result"]
                    if one["value"][1] == "1"
                }
        except OSError:
            return set()
