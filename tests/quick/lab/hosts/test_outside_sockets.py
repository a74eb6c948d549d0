"""A worker reaches its own Unix sockets and no others, with Landlock and without it."""

import socket
import subprocess
import sys

import pytest
from skips import cannot

from outlast._internal.lab.hosts import landlock, outside_sockets

NAMESPACES = ["unshare", "--map-root-user", "--net", "--mount"]
CONTAINER = """
import socket, subprocess, sys
subprocess.run(["mount", "--bind", "volume", "inside"], check=True)
server = socket.create_server(sys.argv[1], family=socket.AF_UNIX)
print(flush=True)
sys.stdin.read()
"""
WORKER = """
import os, socket, subprocess, sys
from pathlib import Path
from outlast._internal.lab.hosts import landlock, outside_sockets

landlock.can_restrict_sockets = lambda: sys.argv[1] == "True"
subprocess.run(["mount", "--bind", "my home", "alias"], check=True)
earlier = socket.create_server(os.path.abspath("set-up"), family=socket.AF_UNIX)
outside_sockets.block(Path.cwd())
later = socket.create_server("volume/own", family=socket.AF_UNIX)
os.rename("volume/own", "own")
for path in ("set-up", "own", "my home/s", "link/s", "alias/s", "relative", "volume/s"):
    if socket.socket(socket.AF_UNIX).connect_ex(path) == 0:
        print(path)
"""


@pytest.mark.parametrize("has_landlock", [True, False])
def test_only_the_sockets_of_the_lab_host_are_reachable(tmp_path_factory, monkeypatch, has_landlock):
    if has_landlock and not landlock.can_restrict_sockets():
        cannot("this kernel's Landlock does not control sockets")
    monkeypatch.setattr(landlock, "can_restrict_sockets", lambda: has_landlock)
    directory = tmp_path_factory.mktemp("s")
    monkeypatch.chdir(directory)
    for name in ("my home", "alias", "volume", "inside"):
        (directory / name).mkdir()
    (directory / "link").symlink_to("my home")
    serve = [*NAMESPACES, sys.executable, "-c", CONTAINER, directory / "inside/s"]
    with (
        socket.create_server(str(directory / "link/s"), family=socket.AF_UNIX),
        socket.create_server("relative", family=socket.AF_UNIX),
        subprocess.Popen(serve, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as container,
    ):
        assert container.stdout.readline()
        outside_sockets.list_for(directory, "netns")
        worker = [*NAMESPACES, sys.executable, "-c", WORKER, str(has_landlock)]
        assert subprocess.check_output(worker, text=True).splitlines() == ["set-up", "own"]
