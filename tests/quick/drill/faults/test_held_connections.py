"""The agent of ``connections_exhausted`` keeps its connections open."""

import fcntl
import resource
import socket
from unittest.mock import Mock

import pytest

from outlast._internal.postgres.faults import host_agents


@pytest.fixture
def _many_files():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.usefixtures("_many_files")
def test_a_closed_connection_with_a_descriptor_above_1023_is_reopened(monkeypatch):
    client, server = socket.socketpair()
    with client, server, socket.socket(fileno=fcntl.fcntl(client, fcntl.F_DUPFD, 1024)) as high:
        server.shutdown(socket.SHUT_WR)
        monkeypatch.setattr("sys.argv", ["agent", "127.0.0.1", "5432", "1", "app", "postgres"])
        monkeypatch.setattr(socket, "create_connection", Mock(side_effect=[high, RuntimeError("reopened")]))
        with pytest.raises(RuntimeError, match="reopened"):
            host_agents.hold_connections()
