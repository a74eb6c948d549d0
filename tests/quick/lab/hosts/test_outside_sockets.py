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
OLDER_KERNEL = """
import errno, os, socket, subprocess, sys
from pathlib import Path
from outlast._internal.lab.hosts import landlock, outside_sockets, seccomp

landlock.can_restrict_sockets = lambda: False
outside_sockets.require_blocking(Path.cwd())
"""
SEND = """
outside_sockets.block(Path.cwd())
if os.fork():  # a set-up can leave a process running
    sys.exit()
own = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
own.bind("own")
input("ready\\n")
for path in ("own", "/proc/self/cwd/own", "late", "missing"):
    try:
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).{call}
        print("reached")
    except OSError as error:
        print(errno.errorcode[error.errno])
"""
IN_OVERLAY = """
from outlast._internal.postgres.application.private_directory import make_private
os.mkdir("program")
os.mkdir("store")
subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "store"], check=True)
make_private(Path("program"), Path("store"), [])
outside_sockets.block(Path.cwd())
os.chdir("program")
server = socket.create_server("own", family=socket.AF_UNIX)
socket.socket(socket.AF_UNIX).connect("own")
"""


def on_older_kernel(script):
    return [*NAMESPACES, sys.executable, "-c", OLDER_KERNEL + script]


@pytest.mark.parametrize("call", ["connect(path)", "sendto(b'x', path)", "sendmsg([b'x'], [], 0, path)"])
def test_a_socket_that_appears_later_is_blocked(tmp_path, monkeypatch, call):
    monkeypatch.chdir(tmp_path)
    argv = on_older_kernel(SEND.format(call=call))
    with (
        subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as worker,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as late,
    ):
        assert worker.stdout.readline() == "ready\n"
        late.bind("late")
        output, _ = worker.communicate("\n", timeout=20)
    assert output.split() == ["reached", "reached", "ECONNREFUSED", "ENOENT"]


def test_a_program_reaches_its_socket_in_a_private_directory(tmp_path):
    assert subprocess.call(on_older_kernel(IN_OVERLAY), cwd=tmp_path) == 0


def test_a_worker_that_cannot_block_sockets_exits(tmp_path):
    argv = on_older_kernel("seccomp.hold_socket_calls(); outside_sockets.block(Path.cwd())")
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "did not start your program" in done.stderr


@pytest.mark.parametrize("has_landlock", [True, False])
def test_only_the_sockets_of_the_lab_host_are_reachable(tmp_path_factory, monkeypatch, has_landlock):
    if has_landlock and not landlock.can_restrict_sockets():
        cannot("this kernel's Landlock does not control sockets")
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
        outside_sockets.require_blocking(directory)
        worker = [*NAMESPACES, sys.executable, "-c", WORKER, str(has_landlock)]
        assert subprocess.check_output(worker, text=True).splitlines() == ["set-up", "own"]
