"""A container is healthy while a program responds on each of its published ports."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from outlast._internal.lab.hosts.docker import health

HERE = "127.0.0.1"


@pytest.fixture
def listener(tmp_path: Path) -> Iterator[socket.socket]:
    """A socket at a port that the folder's host publishes; nobody accepts from it yet."""
    with socket.create_server((HERE, 0)) as server:
        (tmp_path / health.PUBLISHED).write_text(f"{server.getsockname()[1]}\n")
        yield server


def test_a_host_that_publishes_nothing_is_healthy(tmp_path: Path) -> None:
    assert health.trouble(str(tmp_path), HERE) == ""


@pytest.mark.parametrize("answer", [b"N", b""])
def test_a_program_that_answers_or_hangs_up_is_healthy(
    tmp_path: Path, listener: socket.socket, answer: bytes
) -> None:
    def serve() -> None:
        connection, _ = listener.accept()
        with connection:
            assert connection.recv(64) == health.QUESTION
            connection.sendall(answer)

    server = threading.Thread(target=serve)
    server.start()
    assert health.trouble(str(tmp_path), HERE) == ""
    server.join()


def test_a_frozen_program_is_not_healthy_though_its_kernel_accepts(
    tmp_path: Path, listener: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "TIMEOUT_S", 0.1)
    assert f"port {listener.getsockname()[1]}: timed out" in health.trouble(str(tmp_path), HERE)


def test_a_program_that_has_ended_is_not_healthy(tmp_path: Path, listener: socket.socket) -> None:
    listener.close()
    assert "refused" in health.trouble(str(tmp_path), HERE)
