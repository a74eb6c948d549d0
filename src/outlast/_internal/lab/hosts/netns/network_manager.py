"""The helper process ("wires" in the code) that manages the bridge and veth pairs of a network-namespace lab.

It also applies network faults, using bridge_rules.py. It is a separate process so that the init processes of the
lab and its hosts make no netlink calls. It runs in the lab's network namespace, and enters a host's namespace only
briefly when necessary.
"""

from __future__ import annotations

import errno
import ipaddress
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NoReturn

from outlast._internal.lab.hosts.agent import messages, syscalls
from outlast._internal.lab.hosts.agent.messages import WIRES_SOCKET
from outlast._internal.lab.hosts.agent.request_server import RequestServer
from outlast._internal.lab.hosts.netns.bridge_rules import BridgeRules
from outlast._internal.lab.net.rtnetlink import LOOPBACK, RtNetlink, index_of
from outlast._internal.lab.net.ruleset import hardware_address

BRIDGE: Final = "br0"
PORT: Final = "eth0"


class Wires:
    """The lab's network helper process. It takes requests on a Unix socket in the lab's directory."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._port_of: dict[str, str] = {}  # each host's port on the bridge

    def serve(self) -> NoReturn:
        """Serve until killed."""
        self._home = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self._route = RtNetlink()
        self._rules = BridgeRules(self._route)
        server = RequestServer(messages.listen(self._folder / WIRES_SOCKET))
        server.handlers = {
            "bridge": lambda message, _fds, _caller: self.bridge(str(message["address"])),
            "attach": lambda message, _fds, _caller: self.attach(
                str(message["host"]), int(str(message["pid"])), str(message["address"])
            ),
            "link": lambda message, _fds, _caller: self.link(str(message["host"]), bool(message["up"])),
        }
        self._rules.serve_on(server)
        server.serve_forever()
        raise AssertionError("the request server stopped unexpectedly")

    def bridge(self, address: str) -> messages.Message:
        """Create the lab's bridge and give it an address, such as ``172.28.0.1/24``."""
        interface = ipaddress.ip_interface(address)
        self._route.switch(LOOPBACK, up=True)
        self._route.add_bridge(BRIDGE)
        index = _index(BRIDGE)
        self._route.add_address(index, interface)
        self._route.switch(index, up=True)
        return {}

    def attach(self, host: str, pid: int, address: str) -> messages.Message:
        """Connect a host to the bridge, and assign ``address`` to its eth0.

        The MAC address is derived from the IP address. A host therefore keeps it after a power cycle, and its
        peers' ARP entries stay valid.

        Args:
            pid: The pid of the host's init, in the lab's pid namespace.
        """
        interface = ipaddress.ip_interface(address)
        mac = hardware_address(str(interface.ip)).hex(":")
        near = port_name(interface)
        self._remove(near)
        self._route.add_pair(near, PORT, mac, pid)
        self._route.plug(_index(near), _index(BRIDGE))
        self._port_of[host] = near
        with self._inside(pid), RtNetlink() as there:
            there.switch(LOOPBACK, up=True)
            far = _index(PORT)
            there.switch(far, up=True)
        self._rules.attached(host, str(interface.ip), pid, near, far)
        # The address comes last, so that the host answers no packet before the active rules apply.
        with self._inside(pid), RtNetlink() as there:
            there.add_address(far, interface)
        return {"mac": mac}

    def link(self, host: str, up: bool) -> messages.Message:
        """Set a host's bridge port up or down. The reply's ``found`` is false if the port no longer exists."""
        index = index_of(self._port_of[host])
        if index is not None:
            self._route.switch(index, up=up)
        return {"found": index is not None}

    def _remove(self, name: str) -> None:
        """Remove a device left by an earlier boot of a host, if the kernel has not cleaned it up yet."""
        index = index_of(name)
        if index is not None:
            try:
                self._route.remove(index)
            except OSError as error:
                if error.errno != errno.ENODEV:
                    raise

    @contextmanager
    def _inside(self, pid: int) -> Iterator[None]:
        """Run the ``with`` block in the network namespace of the process ``pid``."""
        there = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        try:
            syscalls.setns(there, syscalls.CLONE_NEWNET)
            try:
                yield
            finally:
                syscalls.setns(self._home, syscalls.CLONE_NEWNET)
        finally:
            os.close(there)


def _index(name: str) -> int:
    """Return the index of a device in the current network namespace. Raises OSError if it does not exist."""
    index = index_of(name)
    if index is None:
        raise OSError(errno.ENODEV, f"network device {name} does not exist")
    return index


def port_name(interface: ipaddress.IPv4Interface | ipaddress.IPv6Interface) -> str:
    """Return the name of the bridge port for an address. It is unique in the lab and at most 15 characters long."""
    return "h" + interface.ip.packed[-4:].hex()
