"""Each reason that a Docker lab cannot start is reported, and nothing is created or changed."""

from __future__ import annotations

import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from daemon import at_the_daemon, need_daemon, small_daemon
from program import outlast

from outlast._internal.lab.hosts.state import labs_folder

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker")]


def refused(reason: str, *words: str, user: str | None = None) -> None:
    done = outlast("-q", "up", "streaming", "--runtime", "docker", *words, user=user)
    assert done.code == 64 and reason in done.err, done.err
    assert [line.partition(":")[0] for line in done.err.splitlines()] == ["error", "hint"]
    assert list(labs_folder().iterdir()) == []


def docker(*words: str) -> None:
    subprocess.run(["docker", *words], check=True, capture_output=True)


def test_a_socket_without_permission_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "s"))
        (tmp_path / "s").chmod(0)
        monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/s")
        refused("permission denied while connecting to the Docker daemon", user="ordinary")


def test_an_old_api_version_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    class OldDaemon(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.wfile.write(b'HTTP/1.0 200 OK\r\n\r\n{"ApiVersion": "1.39"}')

    with HTTPServer(("127.0.0.1", 0), OldDaemon) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{server.server_port}")
        refused("supports API version 1.39")


def test_a_name_network_subnet_or_port_in_use_is_rejected() -> None:
    need_daemon()
    docker("create", "--name=pg-node-2", "--network=none", outlast("image", "build").out.strip(), "true")
    docker("network", "create", "--subnet=172.27.9.0/24", "theirs")
    try:
        before = at_the_daemon()
        refused("the name is already used by a container")
        refused("network theirs already exists", "--set=network=theirs", "--set=subnet=172.27.9.0/24")
        refused("overlaps another network", "--set=subnet=172.27.9.0/24")
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port = listener.getsockname()[1]
            refused(f"port {port}", f"--set=ports={{pg-node-1: {port}}}")
        assert at_the_daemon() == before
    finally:
        docker("rm", "pg-node-2")
        docker("network", "rm", "theirs")


def test_a_full_docker_data_directory_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    with small_daemon() as (address, data):
        monkeypatch.setenv("DOCKER_HOST", address)
        assert outlast("image", "build").code == 0
        before = at_the_daemon(), socket.if_nameindex()
        with pytest.raises(OSError, match="No space"):
            (data / "filler").write_bytes(bytes(64 << 20))
        refused("no space left in Docker's data directory")
        assert (at_the_daemon(), socket.if_nameindex()) == before
