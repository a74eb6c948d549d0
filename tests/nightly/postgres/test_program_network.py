"""A program in a Docker lab cannot reach a PostgreSQL on this machine or in its network."""

import contextlib
import ipaddress
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import skips
from benchmarks.bare_postgres import running
from daemon import VARIABLE, small_daemon
from program import outlast

from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.state import runs_folder
from outlast._internal.lab.net.rtnetlink import LOOPBACK, RtNetlink

pytestmark = [
    pytest.mark.lab,
    pytest.mark.xdist_group("docker"),
    skips.unless("Docker needs root" if os.geteuid() else None),
]

SUBNET = "10.231.0.0/24"
GATEWAY = "10.231.0.1"
BEYOND_GATEWAY = "192.0.2.1"
DROP = """
for host in {hosts}; do
    psql "host=$host port={port} user=postgres dbname=postgres connect_timeout=5" -c 'DROP TABLE notes'
done 2> ../$1.error
psql "$DATABASE_URL" -Atc 'SELECT 1' > ../$1.lab
"""


def enter_private_network():
    """Move this thread and the programs that it starts to a network namespace that stands for the user's machine."""
    syscalls.unshare(syscalls.CLONE_NEWNET)
    with contextlib.closing(RtNetlink()) as netlink:
        netlink.switch(LOOPBACK, up=True)
        netlink.add_address(LOOPBACK, ipaddress.IPv4Interface(BEYOND_GATEWAY))


def run_drill_beside_a_server(home, monkeypatch):
    """Return the drill's result, and whether the server still has its table."""
    enter_private_network()
    with small_daemon() as (address, _), running(home, listen_addresses="0.0.0.0") as server:
        monkeypatch.setenv(VARIABLE, address)
        hba = Path(server.query("SHOW hba_file")[0][0])
        with hba.open("a") as file:
            file.write(f"host all all {SUBNET} trust\n")
        server.query("SELECT pg_reload_conf()")
        server.query("CREATE TABLE notes ()")
        (home / "drop").write_text(DROP.format(hosts=f"{GATEWAY} {BEYOND_GATEWAY}", port=server.port))
        lab = ["--system=patroni", "--runtime=docker", f"--set=subnet={SUBNET}"]
        done = outlast(
            "drill", "switchover", *lab, "--setup", "sh drop set-up", "--", "sh", "drop", "program"
        )
        return done, server.query("SELECT to_regclass('notes') IS NOT NULL")[0][0]


def test_neither_the_set_up_nor_the_program_reaches_a_server_through_the_gateway(monkeypatch):
    home = runs_folder() / "home"  # a container can write only to its parent
    home.mkdir(parents=True)
    monkeypatch.chdir(home)
    with ThreadPoolExecutor(1) as thread:
        done, has_table = thread.submit(run_drill_beside_a_server, home, monkeypatch).result()
    assert has_table
    for step in ("set-up", "program"):
        assert (home.parent / f"{step}.lab").exists(), done
        assert (home.parent / f"{step}.lab").read_text() == "1\n"
        errors = (home.parent / f"{step}.error").read_text()
        assert "No route to host" in errors and "Network is unreachable" in errors
