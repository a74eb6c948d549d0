"""Finds the traffic that a packet filter must not cut: a machine's network storage, and the path of Outlast's SSH.

The kernel outlives a simulated failure, so storage that is cut can hang or turn read-only. Without SSH, Outlast can
neither prove nor heal the fault. Such a lifeline is spared only where that cannot hide the cluster's own traffic from
the filter. Otherwise the fault is refused.

- A VPN's encrypted packets are always spared, because the packets inside them pass the filter separately.
- Storage is spared only while the cluster's programs are dead or frozen, and only if its server is known.
- A program that relays connections is never spared, because it could relay the cluster's too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.attached.network_use import NetworkUse, NextHop, OpenSocket, network_use
from outlast._internal.lab.hosts.attached.transport import SSH
from outlast._internal.lab.net.flows import Flow
from outlast._internal.places.attached.machines import HERE, Machines

_SSH: Final = "Outlast's SSH"
_PLAIN_DEVICES: Final = (
    *("", "bond", "bridge", "dsa", "dummy", "ipoib", "ipvlan", "macsec", "macvlan", "netkit", "openvswitch"),
    *("team", "veth", "vlan", "vrf"),
)
_IPSEC_DEVICES: Final = ("vti", "vti6", "xfrm")
_IPSEC: Final = (Flow(protocols=("esp",)), Flow(protocols=("udp",), local_ports=(500, 4500)))
_STORAGE_DEVICES: Final = ("/dev/fuse", "/dev/nbd", "/dev/ublkc")
_MOUNT_PORTS: Final = {"nfs": 2049, "nfs4": 2049, "cifs": 445, "smb3": 445}
"""The default ports of filesystems that may have no connection while they are idle."""
_CEPH_MONITOR_PORTS: Final = (3300, 6789)
_LOCAL_FUSE: Final = (
    *(
        "bindfs",
        "encfs",
        "fuse-overlayfs",
        "gocryptfs",
        "gvfsd-fuse",
        "lxcfs",
        "mergerfs",
        "portal",
        "snapfuse",
    ),
    *("squashfuse", "vmhgfs-fuse", "vmware-vmblock"),
)
_ANY_SERVER: Final = "it may connect to other servers at any time"


class LifelineError(UnavailableError):
    """A fault would cut a machine's storage or Outlast's SSH."""

    has_own_kind = False


@dataclass(frozen=True, slots=True)
class Lifeline:
    """Traffic that must not be cut.

    Attributes:
        obstacle: Why it cannot be spared, or "".
    """

    name: str
    flows: tuple[Flow, ...] = ()
    obstacle: str = ""
    is_storage: bool = False


@dataclass(frozen=True, slots=True)
class Lifelines:
    """The lifelines of one machine, and the survey in which they were found."""

    machine: str
    use: NetworkUse
    found: Sequence[Lifeline]

    def spared_by_silence(self, fault: str) -> Sequence[Lifeline]:
        """Return what a fault must spare that drops all traffic. Raises LifelineError."""
        for lifeline in self.found:
            if lifeline.obstacle:
                raise self._refusal(fault, lifeline)
        return self.found

    def spared_by_cut(self, fault: str, dropped: Sequence[Flow]) -> Sequence[Lifeline]:
        """Return what a fault must spare that drops some of the cluster's traffic. Raises LifelineError."""
        spared = []
        for lifeline in self.found:
            if not lifeline.is_storage and not lifeline.obstacle:
                spared.append(lifeline)
            elif any(cut.overlaps(flow) for cut in dropped for flow in lifeline.flows):
                raise self._refusal(fault, lifeline)
        return spared

    def neighbours(self) -> set[tuple[str, str]]:
        """Return each own address that the lifelines use, paired with the next hop that must be able to find it."""
        pairs: set[tuple[str, str]] = set()
        for flow in flows_of(self.found):
            bound = {socket.local for socket in self.use.sockets if flow.overlaps(_exactly(socket))}
            for address in flow.remote or self.use.neighbours:  # a VPN's far end may be behind any neighbour
                hop = self.use.routes.get(address, NextHop())
                pairs.update((own, hop.gateway or address) for own in (hop.source, *bound) if own)
        return pairs

    def _refusal(self, fault: str, lifeline: Lifeline) -> LifelineError:
        obstacle = lifeline.obstacle or "its server is on the other side of the cut"
        remedy = (
            "disconnect that storage" if lifeline.is_storage else "reach the host directly or through a VPN"
        )
        return LifelineError(
            f"{fault} on {self.machine} would cut {lifeline.name}, which cannot be spared: {obstacle}",
            hint=f"{remedy}, or inject {fault} with your own commands under `hooks` in the cluster file",
        )


def flows_of(lifelines: Iterable[Lifeline]) -> list[Flow]:
    """Return the traffic of some lifelines."""
    return list(dict.fromkeys(flow for lifeline in lifelines for flow in lifeline.flows))


def except_for(lifelines: Iterable[Lifeline]) -> str:
    """Return the words that follow a description of the dropped traffic, to say what is spared."""
    names = dict.fromkeys(lifeline.name for lifeline in lifelines if lifeline.flows)
    return f" except {', '.join(names)}" if names else ""


async def find_lifelines(machines: Machines, name: str) -> Lifelines:
    """Survey a machine, without changing anything. Raises HostError."""
    agent = await machines.agent(name)
    use = await network_use(agent, [session[0] for session in machines.states[name].sessions])
    others = [state for other, state in machines.states.items() if other not in (name, HERE)]
    peers = {address for state in others for address in state.addresses}
    found = [*_ssh(machines, name, use), *_storage(use, peers)]
    devices = set()
    for lifeline in found:  # the list grows, because one tunnel can run inside another
        for address in (address for flow in lifeline.flows for address in flow.remote):
            hop = use.routes.get(address, NextHop())
            if hop.kind not in (*_PLAIN_DEVICES, *_IPSEC_DEVICES) and hop.device not in devices:
                devices.add(hop.device)
                found.append(_tunnel(use, hop, lifeline, peers))
    if use.has_ipsec:
        found.append(Lifeline("IPsec", _IPSEC))
    return Lifelines(name, use, found)


def _ssh(machines: Machines, name: str, use: NetworkUse) -> Iterator[Lifeline]:
    ports, callers = machines.ssh_callers(name)
    for address, port in callers:
        flow = Flow(protocols=("tcp",), remote=(address,), local_ports=tuple(ports))
        yield Lifeline(_SSH, (replace(flow, remote_ports=(port,)) if port else flow,))
    is_ssh = str(machines.access[name].via).startswith(SSH)
    connections = {(end.local, end.local_port, end.remote, end.remote_port): end for end in use.sockets}
    for other, state in machines.states.items():
        for peer, peer_port, own, port in state.sessions:
            client = connections.get((peer, peer_port, own, port))
            if other == name and use.is_local(peer):
                yield _relay(use, _SSH, client)
            elif other == name and is_ssh and (own, port, peer, peer_port) not in connections:
                # An agent with its own SSH server has no such connection. That is harmless if it is the VPN itself.
                if use.routes[peer].kind != "tun":
                    yield _relay(use, _SSH, None)
            elif other != HERE and client and not use.is_local(client.remote):  # this is a jump host
                yield Lifeline(_SSH, (_exactly(client),))


def _relay(use: NetworkUse, name: str, end: OpenSocket | None) -> Lifeline:
    """Describe traffic that a program on the machine passes on. ``end`` is that program's local connection."""
    relays = [process for process in use.processes if end and end.inode in process.sockets]
    onward = [
        socket for socket in use.sockets_of(relays) if socket.remote and not use.is_local(socket.remote)
    ]
    program = relays[0].name if relays else "a program"
    obstacle = f"{program} relays it on that host, and could relay the cluster's traffic too"
    return Lifeline(name, tuple(map(_exactly, onward)), obstacle)


def _relay_behind(use: NetworkUse, name: str, socket: OpenSocket) -> Lifeline:
    """Describe the relay at the other end of a local connection."""
    ports = socket.remote_port, socket.local_port
    return _relay(
        use, name, next((end for end in use.sockets if (end.local_port, end.remote_port) == ports), None)
    )


def _tunnel(use: NetworkUse, hop: NextHop, carried: Lifeline, peers: Collection[str]) -> Lifeline:
    name = f"the tunnel {hop.device} that carries {carried.name}"
    if hop.kind == "wireguard":
        sockets = use.kernel_sockets("udp")
    elif hop.kind == "tun":
        sockets = use.sockets_of(process for process in use.processes if hop.device in process.devices)
    elif hop.kind.startswith("ovpn"):
        sockets = use.sockets_of(process for process in use.processes if process.name == "openvpn")
    else:
        obstacle = f"Outlast cannot tell where a {hop.kind} device sends its packets"
        return Lifeline(name, (Flow(remote=tuple(peers)),), obstacle, carried.is_storage)
    for socket in sockets:
        if use.is_local(socket.remote) and not socket.is_inbound:
            return _relay_behind(use, name, socket)
    return Lifeline(name, tuple(map(_exactly, sockets)))


def _storage(use: NetworkUse, peers: Collection[str]) -> Iterator[Lifeline]:
    mounted = []
    for mount in use.mounts:
        if mount.server and mount.kind in _MOUNT_PORTS and not use.is_local(mount.server):
            server = mount.server, mount.port or _MOUNT_PORTS[mount.kind]
            mounted.append(server)
            yield Lifeline(f"the {mount.kind} mount {mount.path}", (_to_server(*server),), is_storage=True)
    yield from _fuse_mounts(use)
    for owner, socket in _storage_connections(use):
        if (socket.remote, socket.remote_port) not in mounted:
            yield _storage_connection(use, owner, socket, peers)


def _fuse_mounts(use: NetworkUse) -> Iterator[Lifeline]:
    """Yield the FUSE mounts whose present connections may not be all that they need."""
    daemons = [process for process in use.processes if "/dev/fuse" in process.devices]
    if not daemons:  # any such mount is served from outside this network namespace
        return
    is_sshfs_connected = all(use.sockets_of([daemon]) for daemon in daemons if daemon.name == "sshfs")
    for mount in use.mounts:
        kind, _, program = mount.kind.partition(".")
        if kind == "fuse" and program not in _LOCAL_FUSE and not (program == "sshfs" and is_sshfs_connected):
            yield Lifeline(f"the {mount.kind} mount {mount.path}", (), _ANY_SERVER, is_storage=True)


def _storage_connections(use: NetworkUse) -> Iterator[tuple[str, OpenSocket]]:
    """Yield the connections of the kernel, and of the programs that provide it with disks or filesystems."""
    for socket in use.kernel_sockets("tcp"):
        yield "the kernel", socket
    for process in use.processes:
        if process.name == "iscsid" or any(device.startswith(_STORAGE_DEVICES) for device in process.devices):
            yield from ((process.name, socket) for socket in use.sockets_of([process]) if socket.remote)


def _storage_connection(use: NetworkUse, owner: str, socket: OpenSocket, peers: Collection[str]) -> Lifeline:
    port = socket.local_port if socket.is_inbound else socket.remote_port
    name = f"{owner}'s storage connection with {socket.remote} on port {port}"
    if use.is_local(socket.remote):
        return replace(_relay_behind(use, name, socket), is_storage=True)
    if socket.is_inbound:
        obstacle = "a failed host would not go on serving storage"
    elif socket.remote in peers:
        obstacle = "it leads to another host of the cluster, which must see the failure"
    elif port in _CEPH_MONITOR_PORTS:
        obstacle = _ANY_SERVER
    else:
        return Lifeline(name, (_to_server(socket.remote, port),), is_storage=True)
    return Lifeline(name, (_exactly(socket),), obstacle, is_storage=True)


def _to_server(address: str, port: int) -> Flow:
    """Return the traffic with a server's port, including connections that are opened later."""
    return Flow(protocols=("tcp", "udp"), remote=(address,), remote_ports=(port,))


def _exactly(socket: OpenSocket) -> Flow:
    flow = Flow(protocols=(socket.protocol,), local_ports=(socket.local_port,))
    return (
        replace(flow, remote=(socket.remote,), remote_ports=(socket.remote_port,)) if socket.remote else flow
    )
