"""A lab from the launch server behaves like one from a new interpreter."""

import socket

import pytest

from outlast._internal.base.errors import HostError
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.lab.hosts.netns.lab import NetnsLab
from outlast._internal.lab.hosts.netns.launcher import LAUNCH_SERVER, start_launch_server
from outlast._internal.lab.hosts.ports import port_holder

pytestmark = pytest.mark.lab

SUBNET = "172.28.0.0/24"


@pytest.mark.filterwarnings("ignore:subprocess .* is still running")
async def test_a_forked_lab_is_named_as_the_holder_of_its_port():
    with start_launch_server([]) as server:
        token = LAUNCH_SERVER.set(server)
        try:
            lab = await NetnsLab.create(lab_folder("forked"), SUBNET)
        finally:
            LAUNCH_SERVER.reset(token)
    try:
        await lab.publish("db1", "172.28.0.11", 5432, None)
        assert port_holder(lab.published["db1"].port) == "lab forked"
    finally:
        await lab.destroy()


async def test_a_dead_server_is_an_error_and_leaves_no_lab():
    server, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    theirs.close()
    token = LAUNCH_SERVER.set(server)
    try:
        with server, pytest.raises(HostError, match="has exited"):
            await NetnsLab.create(lab_folder("forked"), SUBNET)
    finally:
        LAUNCH_SERVER.reset(token)
    assert not lab_folder("forked").exists()
