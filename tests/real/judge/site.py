"""The machines and their network. machines/site does the work."""

from __future__ import annotations

import ctypes
import os
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from judge.waiting import until_ready

MACHINES = Path(__file__).parents[1] / "machines"
HOSTS = ("db1", "db2", "db3")
"""The machines of the database nodes. A layout may have others too."""
ADDRESSES = {"db-vip": "192.0.2.10", "db1": "192.0.2.11", "db2": "192.0.2.12", "db3": "192.0.2.13"}
IMAGE = Path(os.environ.get("REAL_IMAGE") or Path.home() / ".cache/outlast-tests/real-image")
CLONE_NEWNET = 0x40000000


class CommandFailed(Exception):
    """A command on a site exited with an error."""


class Site:
    """The machines whose disks are in a directory."""

    def __init__(self, directory: Path, hosts: Sequence[str]) -> None:
        self.directory = directory
        self.hosts = hosts

    def command(self, *arguments: str) -> list[str]:
        return [str(MACHINES / "site"), str(self.directory), *arguments]

    def control(self, *arguments: str, stdin: str = "", timeout_s: float = 180) -> str:
        """Run a command of machines/site, and return its output."""
        command = ["timeout", "-k", "5", str(timeout_s), *self.command(*arguments)]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
        if done.returncode:
            raise CommandFailed(f"{' '.join(arguments)}: exit {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def run(self, host: str, script: str, stdin: str = "", timeout_s: float = 180) -> str:
        """Run a script as root on a machine. It stops at its first error."""
        return self.control("on", host, "sh", "-ec", script, stdin=stdin, timeout_s=timeout_s)

    def error_of(self, host: str, script: str) -> str:
        """Run a script, and return why it failed, or an empty string."""
        try:
            self.run(host, script, timeout_s=30)
        except CommandFailed as error:
            return str(error)
        return ""

    def wait_for(self, host: str, script: str, what: str, timeout_s: float = 120) -> None:
        until_ready(lambda: self.error_of(host, script), what, timeout_s)

    def wait_for_boot(self, host: str) -> None:
        self.wait_for(
            host, "systemctl is-system-running --wait | grep -Ex 'running|degraded'", f"{host} to boot"
        )

    def reboot(self, host: str) -> None:
        self.run(host, "touch /run/before-reboot; systemctl reboot")
        self.wait_for(host, "test ! -e /run/before-reboot", f"{host} to reboot")
        self.wait_for_boot(host)

    @contextmanager
    def network(self) -> Iterator[None]:
        """Put this thread on the administrator's machine. Its sockets stay there afterwards."""
        with (
            Path("/proc/thread-self/ns/net").open() as outside,
            Path("/run/netns", self.directory.name).open() as inside,
        ):
            _enter_network(inside.fileno())
            try:
                yield
            finally:
                _enter_network(outside.fileno())


def _enter_network(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "cannot enter the network namespace")


@contextmanager
def new_site(hosts: Sequence[str] = HOSTS) -> Iterator[Site]:
    """Boot the machines. A separate process removes them when this one ends, however it ends."""
    subprocess.run([MACHINES / "image", IMAGE], check=True)
    site = Site(Path(tempfile.mkdtemp(prefix="real-site-", dir="/var/tmp")), hosts)
    guard = subprocess.Popen(site.command("guard"), stdin=subprocess.PIPE, start_new_session=True)
    try:
        create = ["flock", "--close", site.directory, *site.command("create", str(IMAGE), *hosts)]
        subprocess.run(create, check=True, timeout=400, umask=0o022)
        yield site
    finally:
        guard.communicate(timeout=300)
        assert guard.returncode == 0, f"{site.directory} was not removed completely"
