"""Hosts like RHEL 8, whose python3 is old or absent, or whose sudo wants a terminal. Each is a mount namespace."""

import os
import re
import sys

import pytest
import skips

from outlast._internal.base.errors import HostError
from outlast._internal.deployment.remote import ask
from outlast._internal.lab.hosts.attached.python import start_with_python
from outlast._internal.lab.hosts.attached.transport import MachineAccess, RemoteAgentClient

pytestmark = [skips.needs("sudo", "unshare"), skips.unless("needs root" if os.geteuid() else None)]

WITHOUT_PYTHON = """
PATH=/usr/bin:/usr/sbin
mount -t tmpfs none /mnt
mount -t tmpfs none /usr/local/bin
mkdir /mnt/bin /mnt/hidden
mount --bind /usr/bin /mnt/hidden
ln -s /mnt/hidden/sh /mnt/hidden/ln /mnt/hidden/chmod /mnt/hidden/sudo /mnt/bin
mount --bind /mnt/bin /usr/bin
"""
OLD = "printf '#!/bin/sh\\necho needs Python 3.9 >&2; exit 1' >/usr/bin/python3; chmod +x /usr/bin/python3"
NEW = f"ln -s {os.path.realpath(sys.executable).replace('/usr/bin/', '/mnt/hidden/')} /usr/bin/python3.12"
SUDOERS = (
    "mount -t tmpfs -o mode=755 none /etc/sudoers.d; printf 'Defaults !fqdn\\n{}\\n' >/etc/sudoers.d/test"
)


def host(*setup, **options):
    script = "\n".join((*setup, 'exec "$@"'))
    return MachineAccess(["unshare", "--mount", "--net", "sh", "-ec", script, "sh"], **options)


async def python_of(access):
    agent, working = await start_with_python(RemoteAgentClient.start, "db1", access)
    await agent.close()
    return working.python


@pytest.mark.parametrize("sudo", [False, True])
@pytest.mark.parametrize("python3", ["", OLD], ids=["absent", "old"])
async def test_another_python_is_found(python3, sudo):
    assert await python_of(host(WITHOUT_PYTHON, python3, NEW, sudo=sudo)) == "/usr/bin/python3.12"


async def test_a_host_without_a_suitable_python_gets_advice():
    with pytest.raises(HostError, match=r"db1: .* install Python 3\.9 or newer"):
        await python_of(host(WITHOUT_PYTHON, OLD))


async def test_the_users_own_choice_is_not_replaced():
    with pytest.raises(HostError, match=r"needs Python 3\.9"):
        await python_of(host(WITHOUT_PYTHON, OLD, NEW, python="/usr/bin/python3"))


async def test_collecting_needs_no_python3():
    records = await ask(host(WITHOUT_PYTHON, NEW), "record fact sum; any_python -Ic 'print(1 + 1)'")
    assert records["fact"] == {"sum": "2\n"}


async def test_requiretty_is_named_and_the_advice_works():
    strict = host(SUDOERS.format("Defaults requiretty"), sudo=True)
    with pytest.raises(HostError, match="!requiretty"):
        await python_of(strict)
    with pytest.raises(HostError) as refusal:
        await ask(strict, "true")
    advised = re.findall("`(.*)`", refusal.value.hint)[0].replace("USER", "root")
    assert await python_of(host(SUDOERS.format(f"Defaults requiretty\\n{advised}"), sudo=True)) == "python3"
