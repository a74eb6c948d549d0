"""A real sshd judges the forms in which Outlast names a host."""

import asyncio
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest
import skips
from waiting import until

from outlast._internal.lab.hosts.attached.transport import MachineAccess, RemoteAgentClient

pytestmark = [skips.needs("sshd", "ssh"), skips.unless("sshd needs root" if os.geteuid() else None)]


@pytest.fixture
def port(tmp_path):
    """The port of an sshd on ::1 that accepts the key ``user`` in the test's directory."""
    try:
        with socket.create_server(("::1", 0), family=socket.AF_INET6) as server:
            port = server.getsockname()[1]
    except OSError:
        skips.cannot("this machine has no IPv6")
    for name in ("host", "user"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / name], check=True)
    (tmp_path / "known").write_text(f"own {(tmp_path / 'host.pub').read_text()}")
    Path("/run/sshd").mkdir(exist_ok=True)
    log = tmp_path / "log"
    argv = ["/usr/sbin/sshd", "-D", "-f", "/dev/null", "-E", log, "-h", tmp_path / "host", "-oStrictModes=no"]
    argv += [f"-oListenAddress=[::1]:{port}", f"-oAuthorizedKeysFile={tmp_path}/user.pub", "-oPidFile=none"]
    with subprocess.Popen(argv) as sshd:
        try:
            until(lambda: log.exists() and "listening" in log.read_text(), "sshd")
            yield port
        finally:
            sshd.terminate()


def test_an_ipv6_host_is_reached_although_the_configuration_has_a_remote_command(port, tmp_path):
    config = tmp_path / "config"
    config.write_text(
        f"IdentityFile {tmp_path}/user\nUserKnownHostsFile {tmp_path}/known\nHostKeyAlias own\n"
        "RemoteCommand tmux attach\nRequestTTY yes\n"
    )
    access = MachineAccess(f"ssh://root@[::1]:{port}", sys.executable, ssh_options=("-F", str(config)))

    async def sessions():
        agent = await RemoteAgentClient.start("db1", access)
        try:
            return (await agent.ask("machine"))["sessions"]
        finally:
            await agent.close()

    assert ["::1", port] in [session[2:] for session in asyncio.run(sessions())]
