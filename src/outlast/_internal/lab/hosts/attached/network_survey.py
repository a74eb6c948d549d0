"""Reports who uses a machine's network. The remote agent runs this file: standard library only, Python 3.9 or newer.

It reads only the kernel's tables, so it sends no packet and cannot hang on a dead mount.

Sources: proc_net_tcp in the kernel's documentation; rtnetlink(7); sock_diag(7); linux/xfrm.h.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import re
import socket
import struct
from pathlib import Path
from typing import Any

_NETLINK_ROUTE, _NETLINK_SOCK_DIAG, _NETLINK_XFRM = 0, 4, 6
_RTM_GETLINK, _RTM_GETROUTE, _SOCK_DIAG_BY_FAMILY, _XFRM_MSG_GETPOLICY = 18, 26, 20, 21
_NLMSG_ERROR, _NLMSG_DONE = 2, 3
_NLM_F_REQUEST, _NLM_F_DUMP = 1, 0x300
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PREFSRC = 1, 4, 5, 7
_IFLA_LINKINFO, _IFLA_INFO_KIND = 18, 1
_UNIX_DIAG_NAME, _UNIX_DIAG_PEER, _UDIAG_SHOW_NAME_AND_PEER = 0, 2, 5
_ESTABLISHED, _SYN_SENT, _LISTEN = "01", "02", "0A"
_TIMEOUT_S = 5.0


def survey(destinations: list[str]) -> dict[str, Any]:
    """Return the fields of ``NetworkUse``, with the routes to ``destinations`` and to every address in use."""
    earlier = _sockets()
    processes = _processes()
    # A socket without a process is the kernel's own, unless it was closed or passed to a new child meanwhile.
    processes.update(_processes(skip=set(processes)))
    sockets = [found for inode, found in _sockets().items() if inode in earlier]
    mounts = _mounts()
    in_use = {*destinations, *(found["remote"] for found in sockets), *(mount["server"] for mount in mounts)}
    neighbours = [line.split()[0] for line in Path("/proc/net/arp").read_text().splitlines()[1:]]
    return {
        "sockets": sockets,
        "processes": list(processes.values()),
        "socket_pairs": _socket_pairs(),
        "mounts": mounts,
        "routes": {address: _route(address) for address in in_use.union(neighbours) if address},
        "neighbours": neighbours,
        "has_ipsec": _has_ipsec(),
    }


def _sockets() -> dict[int, dict[str, Any]]:
    """Return the TCP connections and the UDP sockets, by inode."""
    found = {}
    for protocol in ("tcp", "udp"):
        rows = []
        for table in (protocol, f"{protocol}6"):
            with contextlib.suppress(FileNotFoundError):  # IPv6 is disabled
                rows += [line.split() for line in Path("/proc/net", table).read_text().splitlines()[1:]]
        listening = {_endpoint(row[1])[1] for row in rows if row[3] == _LISTEN}
        for row in rows:
            inode = int(row[9])
            if not inode or (protocol == "tcp" and row[3] not in (_ESTABLISHED, _SYN_SENT)):
                continue
            (local, local_port), (remote, remote_port) = _endpoint(row[1]), _endpoint(row[2])
            found[inode] = {
                "inode": inode,
                "uid": int(row[7]),
                "protocol": protocol,
                "local": local,
                "local_port": local_port,
                "remote": remote,
                "remote_port": remote_port,
                "is_inbound": local_port in listening,
            }
    return found


def _endpoint(text: str) -> tuple[str, int]:
    """Decode an address and a port of /proc/net. The wildcard address becomes ""."""
    digits, _, port = text.partition(":")
    packed = b"".join(struct.pack("=I", int(word, 16)) for word in re.findall(".{8}", digits))
    address = ipaddress.ip_address(packed)
    address = getattr(address, "ipv4_mapped", None) or address
    return "" if address.is_unspecified else str(address), int(port, 16)


def _processes(skip: set[int] | None = None) -> dict[int, dict[str, Any]]:
    found = {}
    for folder in Path("/proc").iterdir():
        if folder.name.isdecimal() and int(folder.name) not in (skip or ()):
            with contextlib.suppress(OSError):  # the process has just exited
                found[int(folder.name)] = _process(folder)
    return found


def _process(folder: Path) -> dict[str, Any]:
    shares_network = (folder / "ns/net").readlink() == Path("/proc/self/ns/net").readlink()
    sockets, devices = [], []
    for link in (folder / "fd").iterdir():
        with contextlib.suppress(OSError):  # the descriptor has just been closed
            target = str(link.readlink())
            if target.startswith("socket:["):
                sockets.append(int(target.removeprefix("socket:[").removesuffix("]")))
            elif shares_network and target == "/dev/net/tun":
                devices += re.findall(r"iff:\s(\S+)", (folder / "fdinfo" / link.name).read_text())
            elif shares_network and target.startswith("/dev/"):
                devices.append(target)
    name = (folder / "comm").read_text(errors="replace").strip()
    return {"pid": int(folder.name), "name": name, "sockets": sockets, "devices": devices}


def _mounts() -> list[dict[str, Any]]:
    """Return the mounts, without their sources and options, which can hold passwords."""
    mounts = []
    for line in Path("/proc/self/mounts").read_text(errors="replace").rstrip("\n").split("\n"):
        _source, path, kind, options = line.split(" ")[:4]
        server, port = re.search(r",addr=([^,%]+)", options), re.search(r",port=(\d+)", options)
        try:
            address = str(ipaddress.ip_address(server[1] if server else ""))
        except ValueError:
            address = ""
        mounts.append({"path": path, "kind": kind, "server": address, "port": int(port[1]) if port else 0})
    return mounts


def _route(address: str) -> dict[str, str]:
    packed = ipaddress.ip_address(address).packed
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    request = struct.pack("=BB10xHH", family, len(packed) * 8, 4 + len(packed), _RTA_DST) + packed
    try:
        route = _attributes(_ask(_NETLINK_ROUTE, _RTM_GETROUTE, request)[0][12:])
    except OSError:  # there is no route
        return {}
    (index,) = struct.unpack("=I", route[_RTA_OIF])
    link = _attributes(_ask(_NETLINK_ROUTE, _RTM_GETLINK, struct.pack("=4xI8x", index))[0][16:])
    kind = _attributes(link.get(_IFLA_LINKINFO, b"")).get(_IFLA_INFO_KIND, b"")
    return {
        "device": socket.if_indextoname(index),
        "kind": kind.rstrip(b"\0").decode(),
        "gateway": str(ipaddress.ip_address(route[_RTA_GATEWAY])) if _RTA_GATEWAY in route else "",
        "source": str(ipaddress.ip_address(route[_RTA_PREFSRC])) if _RTA_PREFSRC in route else "",
    }


def _socket_pairs() -> list[tuple[int, int]]:
    """Return the inodes at the two ends of each socketpair(2), in both orders."""
    request = struct.pack("=B3xi4xI8x", socket.AF_UNIX, -1, _UDIAG_SHOW_NAME_AND_PEER)
    peers = {}
    with contextlib.suppress(OSError):  # the kernel lacks unix_diag
        for reply in _ask(_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, request, _NLM_F_DUMP):
            about = _attributes(reply[16:])
            if _UNIX_DIAG_PEER in about and _UNIX_DIAG_NAME not in about:
                peers[struct.unpack_from("=I", reply, 4)[0]] = struct.unpack("=I", about[_UNIX_DIAG_PEER])[0]
    return [(inode, peer) for inode, peer in peers.items() if peer in peers]


def _has_ipsec() -> bool:
    try:
        return bool(_ask(_NETLINK_XFRM, _XFRM_MSG_GETPOLICY, b"", _NLM_F_DUMP))
    except OSError:  # the kernel lacks IPsec
        return False


def _ask(protocol: int, kind: int, request: bytes, flags: int = 0) -> list[bytes]:
    """Send a netlink request, and return the bodies of the replies. Raises OSError."""
    replies: list[bytes] = []
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as kernel:
        kernel.settimeout(_TIMEOUT_S)
        kernel.send(struct.pack("=IHH8x", 16 + len(request), kind, _NLM_F_REQUEST | flags) + request)
        received = b""
        while flags & _NLM_F_DUMP or not replies:
            received = received or kernel.recv(1 << 16)
            length, reply_kind = struct.unpack_from("=IH", received)
            if reply_kind == _NLMSG_DONE:
                break
            if reply_kind == _NLMSG_ERROR:
                raise OSError(os.strerror(-struct.unpack_from("=i", received, 16)[0]))
            replies.append(received[16:length])
            received = received[(length + 3) & ~3 :]
    return replies


def _attributes(data: bytes) -> dict[int, bytes]:
    found = {}
    while data:
        length, kind = struct.unpack_from("=HH", data)
        found[kind & 0x3FFF] = data[4:length]
        data = data[(length + 3) & ~3 :]
    return found
