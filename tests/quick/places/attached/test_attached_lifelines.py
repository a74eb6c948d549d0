"""Which storage and tunnels a fault spares or refuses, for the kinds that need modules of the kernel."""

from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.lab.hosts.attached.network_use import (
    MountedFilesystem,
    NetworkUse,
    NextHop,
    OpenSocket,
    SocketOwner,
)
from outlast._internal.lab.net.flows import Flow
from outlast._internal.places.attached.faults import lifelines as _lifelines
from outlast._internal.places.attached.faults.lifelines import LifelineError, find_lifelines, flows_of

OWN, PEER, SERVER, LAPTOP = "192.0.2.1", "192.0.2.2", "192.0.2.3", "198.51.100.1"
PARTITION = [Flow(remote=(PEER,))]


def connection(remote, port, *, is_inbound=False):
    return OpenSocket(1, 0, "tcp", OWN, 900, remote, port, is_inbound)


def owner(name, *devices):
    return SocketOwner(7, name, frozenset([1]), frozenset(devices))


def mount(kind, server=""):
    return MountedFilesystem("/data", kind, server, 0)


def server_port(port):
    return Flow(protocols=("tcp", "udp"), remote=(SERVER,), remote_ports=(port,))


@pytest.fixture
def survey(monkeypatch):
    async def lifelines(sockets=(), processes=(), mounts=(), device="", has_ipsec=False):
        routes = {LAPTOP: NextHop("net0", device), "127.0.0.1": NextHop("lo")}
        use = NetworkUse(sockets, processes, [], mounts, routes, [], has_ipsec)
        monkeypatch.setattr(_lifelines, "network_use", AsyncMock(return_value=use))
        states = {"db1": Mock(addresses=[OWN], sessions=[]), "db2": Mock(addresses=[PEER], sessions=[])}
        machines = Mock(agent=AsyncMock(), states=states, access={"db1": Mock()})
        machines.ssh_callers.return_value = {22}, [(LAPTOP, 0)]
        return await find_lifelines(machines, "db1")

    return lifelines


SPARED = {
    "idle NFS": ({"mounts": [mount("nfs4", SERVER)]}, [server_port(2049)]),
    "NVMe on any port": ({"sockets": [connection(SERVER, 14420)]}, [server_port(14420)]),
    "iSCSI": ({"sockets": [connection(SERVER, 3260)], "processes": [owner("iscsid")]}, [server_port(3260)]),
    "a program on NFS's port": ({"sockets": [connection(SERVER, 2049)], "processes": [owner("patroni")]}, []),
    "local FUSE": ({"mounts": [mount("fuse.lxcfs")], "processes": [owner("lxcfs", "/dev/fuse")]}, []),
    "WireGuard": (
        {"device": "wireguard", "sockets": [OpenSocket(1, 0, "udp", "", 4001, "", 0, False)]},
        [Flow(protocols=("udp",), local_ports=(4001,))],
    ),
    "IPsec": (
        {"has_ipsec": True},
        [Flow(protocols=("esp",)), Flow(protocols=("udp",), local_ports=(500, 4500))],
    ),
}
REFUSED = {
    "DRBD": ({"sockets": [connection(PEER, 7788)]}, "another host of the cluster"),
    "Ceph": ({"sockets": [connection(SERVER, 6789)]}, "other servers"),
    "s3fs": ({"mounts": [mount("fuse.s3fs")], "processes": [owner("s3fs", "/dev/fuse")]}, "other servers"),
    "an NFS server": ({"sockets": [connection(SERVER, 700, is_inbound=True)]}, "serving storage"),
    "NFS through stunnel": ({"sockets": [connection("127.0.0.1", 20049)]}, "relays it"),
    "VXLAN": ({"device": "vxlan"}, "a vxlan device"),
}


@pytest.mark.parametrize("case", SPARED)
async def test_a_power_off_spares_exactly_the_storage_or_the_tunnel(survey, case):
    host, expected = SPARED[case]
    _ssh, *others = flows_of((await survey(**host)).spared_by_silence("host_power_off"))
    assert others == expected


@pytest.mark.parametrize("case", REFUSED)
async def test_a_power_off_is_refused_if_something_cannot_be_spared(survey, case):
    host, reason = REFUSED[case]
    with pytest.raises(LifelineError, match=reason):
        (await survey(**host)).spared_by_silence("host_power_off")


async def test_a_partition_never_has_an_exception_for_storage(survey):
    outside = await survey(mounts=[mount("nfs4", SERVER)])
    assert [spared.name for spared in outside.spared_by_cut("net_partition", PARTITION)] == ["Outlast's SSH"]
    with pytest.raises(LifelineError, match="the nfs4 mount /data"):
        (await survey(mounts=[mount("nfs4", PEER)])).spared_by_cut("net_partition", PARTITION)
