"""Builds nftables netlink messages for tables, chains, sets, rules and expressions. It performs no I/O.

An expression loads a value into register 1, compares that register, or takes an action. A rule is a list of
expressions, and its evaluation stops at the first comparison that fails.

Sources: linux/netfilter/nf_tables.h; libnftnl for the layouts.
"""

from __future__ import annotations

import ipaddress
import struct
from collections.abc import Iterable, Sequence
from typing import Final

from outlast._internal.lab.net.netlink import (
    NLM_F_APPEND,
    NLM_F_CREATE,
    NetlinkMessage,
    attribute,
    nested,
    number,
    text,
)

FAMILY_INET: Final = 1
FAMILY_IPV4: Final = 2
FAMILY_ARP: Final = 3
FAMILY_NETDEV: Final = 5
FAMILY_BRIDGE: Final = 7

HOOK_PREROUTING: Final = 0
HOOK_FORWARD: Final = 2
HOOK_POSTROUTING: Final = 4
HOOK_ARP_OUT: Final = 1
# These two are per-device hooks, in FAMILY_NETDEV.
HOOK_INGRESS: Final = 0
HOOK_EGRESS: Final = 1

_SUBSYSTEM: Final = 10
_NEWTABLE, _DELTABLE, _NEWCHAIN, _NEWRULE, _DELRULE, _NEWSET, _NEWSETELEM = 0, 2, 3, 6, 8, 9, 12
_TABLE_OWNER: Final = 2
_REGISTER: Final = 1
_VERDICT_REGISTER: Final = 0
_LIST_ELEMENT: Final = 1
_EQUAL, _NOT_EQUAL, _LESS, _GREATER = 0, 1, 2, 4
_LINK_HEADER, _NETWORK_HEADER, _TRANSPORT_HEADER = 0, 1, 2
_META_PROTOCOL, _META_PRIORITY, _META_MARK, _META_IIF, _META_OIF, _META_TRANSPORT = 1, 2, 3, 4, 5, 16
_NUMGEN_RANDOM: Final = 1
_HOST_TO_NETWORK: Final = 1
_DROP, _ACCEPT = 0, 1
_META_FAMILY: Final = 15
_FAMILY_IPV6: Final = 10
_ETHERTYPE_IPV4: Final = b"\x08\x00"
_MULTICAST_MAC: Final = b"\x01\x00\x5e"
_TCP: Final = b"\x06"
_ICMPV6: Final = b"\x3a"
_FLAG_FIN, _FLAG_PSH = 0x01, 0x08
_PLAIN_ACK_BYTES_MAX: Final = 80  # 20 for the IP header, 20 for the TCP header, 40 for TCP options
# The packet mark that identifies the copies made by ``duplicate`` ("HFDP" in ASCII). The kernel clears the mark
# when a packet leaves its network namespace.
_MARK_OF_DUPLICATE: Final = 0x48464450
_QUEUE_BYPASS: Final = 1
_LOOKUP_INVERTED: Final = 1
NUMGEN_MODULUS: Final = 1_000_000

Expression = bytes
"""The type of one encoded nftables expression."""


# Tables, chains, sets and rules


def new_table(family: int, table: str, *, owned: bool = False) -> NetlinkMessage:
    """Return the message that creates a table if it does not exist.

    Args:
        owned: Whether the kernel removes the table when the socket that created it is closed. Requires Linux
            5.12.
    """
    body = text(1, table) + (number(2, _TABLE_OWNER) if owned else b"")
    return NetlinkMessage(_SUBSYSTEM, _NEWTABLE, family, body, NLM_F_CREATE)


def delete_table(family: int, table: str) -> NetlinkMessage:
    """Return the message that deletes a table and its contents. It fails with ENOENT if there is no such table."""
    return NetlinkMessage(_SUBSYSTEM, _DELTABLE, family, text(1, table))


def new_chain(
    family: int, table: str, chain: str, hook: int, priority: int, device: str | None = None
) -> NetlinkMessage:
    """Return the message that creates a base chain at a hook. The chain accepts packets by default.

    Args:
        device: The device whose hook to use, in FAMILY_NETDEV.
    """
    place = number(1, hook) + number(2, priority) + (text(3, device) if device else b"")
    body = text(1, table) + text(3, chain) + nested(4, place) + text(7, "filter")
    return NetlinkMessage(_SUBSYSTEM, _NEWCHAIN, family, body, NLM_F_CREATE)


def new_set(
    family: int, table: str, name: str, elements: Sequence[bytes], number_in_batch: int
) -> list[NetlinkMessage]:
    """Return the messages that create a set. The elements are byte strings, and must all have the same length."""
    width = len(elements[0])
    head = text(1, table) + text(2, name)
    body = head + number(3, 0) + number(4, 0) + number(5, width) + number(10, number_in_batch)
    made = [NetlinkMessage(_SUBSYSTEM, _NEWSET, family, body, NLM_F_CREATE)]
    for start in range(0, len(elements), 1000):  # 1000 elements fit in one attribute (at most 64 KiB)
        some = (
            nested(_LIST_ELEMENT, nested(1, attribute(1, element)))
            for element in elements[start : start + 1000]
        )
        body = head + nested(3, *some) + number(4, number_in_batch)
        made.append(NetlinkMessage(_SUBSYSTEM, _NEWSETELEM, family, body, NLM_F_CREATE))
    return made


def new_rule(family: int, table: str, chain: str, expressions: Iterable[Expression]) -> NetlinkMessage:
    """Return the message that appends a rule to a chain."""
    body = (
        text(1, table)
        + text(2, chain)
        + nested(4, *(nested(_LIST_ELEMENT, expression) for expression in expressions))
    )
    return NetlinkMessage(_SUBSYSTEM, _NEWRULE, family, body, NLM_F_CREATE | NLM_F_APPEND)


def delete_rules(family: int, table: str, chain: str) -> NetlinkMessage:
    """Return the message that deletes all rules in a chain."""
    return NetlinkMessage(_SUBSYSTEM, _DELRULE, family, text(1, table) + text(2, chain))


# Matches


def is_ipv4() -> list[Expression]:
    """Match IPv4 packets. This is needed in table families that see frames of every protocol, such as bridge."""
    return [_meta(_META_PROTOCOL), _compare(_EQUAL, _ETHERTYPE_IPV4)]


def addresses_in(name: str, number_in_batch: int) -> list[Expression]:
    """Match packets whose concatenated source and destination IPv4 addresses (8 bytes) are in a set."""
    return [_payload(_NETWORK_HEADER, 12, 8), _lookup(name, number_in_batch)]


def address_is(address: str, *, source: bool) -> list[Expression]:
    """Match packets with this IPv4 or IPv6 source or destination address, in a table of the family inet."""
    return [*has_ip_version(6 if ":" in address else 4), *header_has(address, source=source)]


def has_ip_version(version: int) -> list[Expression]:
    """Match the packets of IP version 4 or 6, in a table of the family inet."""
    return [_meta(_META_FAMILY), _compare(_EQUAL, bytes([_FAMILY_IPV6 if version == 6 else FAMILY_IPV4]))]


def address_in(
    name: str, number_in_batch: int, version: int, *, source: bool, inside: bool = True
) -> list[Expression]:
    """Match a source or destination address that is in a set, or is not. Check the packet's IP version first."""
    offset, length = (8, 16) if version == 6 else (12, 4)
    field = _payload(_NETWORK_HEADER, offset if source else offset + length, length)
    return [field, _lookup(name, number_in_batch, inside=inside)]


def header_has(address: str, *, source: bool) -> list[Expression]:
    """Match a source or destination IP address, without checking the packet's IP version.

    Use this in a table that sees only one IP version. If a rule in such a table checks the version, nft 1.0.6
    aborts whenever someone lists the machine's rules.
    """
    packed = ipaddress.ip_address(address).packed
    offset = 12 if len(packed) == 4 else 8
    field = _payload(_NETWORK_HEADER, offset if source else offset + len(packed), len(packed))
    return [field, _compare(_EQUAL, packed)]


def arp_between(sender: str, target: str) -> list[Expression]:
    """Match ARP requests and replies that have these sender and target IPv4 addresses."""
    return [
        _payload(_NETWORK_HEADER, 14, 4),
        _compare(_EQUAL, ipaddress.IPv4Address(sender).packed),
        _payload(_NETWORK_HEADER, 24, 4),
        _compare(_EQUAL, ipaddress.IPv4Address(target).packed),
    ]


def is_icmpv6(kind: int) -> list[Expression]:
    """Match ICMPv6 messages of one type."""
    protocol = [_meta(_META_TRANSPORT), _compare(_EQUAL, _ICMPV6)]
    return [*protocol, _payload(_TRANSPORT_HEADER, 0, 1), _compare(_EQUAL, bytes([kind]))]


def macs_in(name: str, number_in_batch: int) -> list[Expression]:
    """Match frames whose concatenated destination and source MAC addresses (12 bytes) are in a set."""
    return [_payload(_LINK_HEADER, 0, 12), _lookup(name, number_in_batch)]


def port_in(name: str, number_in_batch: int, *, source: bool, inside: bool = True) -> list[Expression]:
    """Match packets whose source or destination port is in a set, or is not in it if ``inside`` is false.

    This works for both TCP and UDP, which have their ports at the same offsets.
    """
    return [_payload(_TRANSPORT_HEADER, 0 if source else 2, 2), _lookup(name, number_in_batch, inside=inside)]


def transport_in(name: str, number_in_batch: int) -> list[Expression]:
    """Match packets whose transport protocol number (1 byte) is in a set."""
    return [_meta(_META_TRANSPORT), _lookup(name, number_in_batch)]


def ends_connection() -> list[Expression]:
    """Match TCP segments with FIN."""
    return [*_is_tcp(), *_tcp_flag(_FLAG_FIN, _NOT_EQUAL)]


def pushes_data() -> list[Expression]:
    """Match TCP segments with PSH, which is normally set on the last segment of a write."""
    return [*_is_tcp(), *_tcp_flag(_FLAG_PSH, _NOT_EQUAL)]


def pushes_nothing() -> list[Expression]:
    """Match TCP segments without PSH."""
    return [*_is_tcp(), *_tcp_flag(_FLAG_PSH, _EQUAL)]


def exceeds_plain_ack(version: int = 4) -> list[Expression]:
    """Match TCP packets of an IP version that are too long to be a pure ACK, and so must carry data."""
    # IPv4's length includes its header of 20 bytes, but IPv6's does not.
    offset, most = (4, _PLAIN_ACK_BYTES_MAX - 20) if version == 6 else (2, _PLAIN_ACK_BYTES_MAX)
    return [*_is_tcp(), _payload(_NETWORK_HEADER, offset, 2), _compare(_GREATER, struct.pack(">H", most))]


def by_chance(percent: float) -> list[Expression]:
    """Match a percentage of packets at random. The kernel draws a number for each packet."""
    limit = round(percent / 100 * NUMGEN_MODULUS)
    draw = number(1, _REGISTER) + number(2, NUMGEN_MODULUS) + number(3, _NUMGEN_RANDOM) + number(4, 0)
    turn = (
        number(1, _REGISTER)
        + number(2, _REGISTER)
        + number(3, _HOST_TO_NETWORK)
        + number(4, 4)
        + number(5, 4)
    )
    return [
        _expression("numgen", draw),
        _expression("byteorder", turn),  # comparisons are bytewise, so they need big-endian values
        _compare(_LESS, struct.pack(">I", limit)),
    ]


def is_original() -> list[Expression]:
    """Match packets that are not marked as duplicates."""
    return [_meta(_META_MARK), _compare(_NOT_EQUAL, struct.pack("=I", _MARK_OF_DUPLICATE))]


# Interface matches and actions


def crosses_cable(*, comes: bool) -> list[Expression]:
    """Match packets that use a device other than loopback.

    The input device is tested if ``comes`` is true, and the output device otherwise.
    """
    return [_meta(_META_IIF if comes else _META_OIF), _compare(_NOT_EQUAL, struct.pack("=I", 1))]


def multicast_between(in_index: int, out_index: int) -> list[Expression]:
    """Match IPv4 multicast frames that a bridge forwards from one of its ports to another."""
    return [
        _payload(_LINK_HEADER, 0, len(_MULTICAST_MAC)),
        _compare(_EQUAL, _MULTICAST_MAC),
        _meta(_META_IIF),
        _compare(_EQUAL, struct.pack("=I", in_index)),
        _meta(_META_OIF),
        _compare(_EQUAL, struct.pack("=I", out_index)),
    ]


def multicast_from(mac: bytes) -> list[Expression]:
    """Match IPv4 multicast frames that have this source MAC address."""
    return [
        _payload(_LINK_HEADER, 0, len(_MULTICAST_MAC)),
        _compare(_EQUAL, _MULTICAST_MAC),
        _payload(_LINK_HEADER, len(mac), len(mac)),
        _compare(_EQUAL, mac),
    ]


def drop() -> list[Expression]:
    """Drop the packet."""
    return _verdict(_DROP)


def accept() -> list[Expression]:
    """Skip the rest of the chain."""
    return _verdict(_ACCEPT)


def set_priority(value: int) -> list[Expression]:
    """Set the packet's priority, which assigns it to the HTB class with that handle (tc-htb(8))."""
    return _set_meta(_META_PRIORITY, value)


def duplicate(device_index: int) -> list[Expression]:
    """Send a marked copy of the packet out of a device, and then let the original continue."""
    load = number(1, _REGISTER) + nested(2, attribute(1, struct.pack("=I", device_index)))
    return [
        *_set_meta(_META_MARK, _MARK_OF_DUPLICATE),
        _expression("immediate", load),
        _expression("dup", number(2, _REGISTER)),
        *_set_meta(_META_MARK, 0),
    ]


def queue(queue: int, *, native: bool) -> list[Expression]:
    """Pass the packet to the program that reads this netfilter queue. If there is no such program, accept it.

    Args:
        native: True to use the nftables queue expression. False to use the iptables NFQUEUE target, for
            kernels without nft_queue.
    """
    if native:
        return [_expression("queue", _short(1, queue) + _short(2, 1) + _short(3, _QUEUE_BYPASS))]
    info = struct.pack("=HHHH", queue, 1, _QUEUE_BYPASS, 0)  # struct xt_NFQ_info_v3, padded
    return [_expression("target", text(1, "NFQUEUE") + number(2, 3) + attribute(3, info))]


# Helpers


def _verdict(code: int) -> list[Expression]:
    return [_expression("immediate", number(1, _VERDICT_REGISTER) + nested(2, nested(2, number(1, code))))]


def _set_meta(key: int, value: int) -> list[Expression]:
    load = number(1, _REGISTER) + nested(2, attribute(1, struct.pack("=I", value)))
    return [_expression("immediate", load), _expression("meta", number(2, key) + number(3, _REGISTER))]


def _short(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack(">H", value))


def _is_tcp() -> list[Expression]:
    return [_meta(_META_TRANSPORT), _compare(_EQUAL, _TCP)]


def _tcp_flag(flag: int, operator: int) -> list[Expression]:
    """Compare one TCP flag with zero."""
    masked = nested(4, attribute(1, bytes([flag]))) + nested(5, attribute(1, b"\0"))
    return [
        _payload(_TRANSPORT_HEADER, 13, 1),
        _expression("bitwise", number(1, _REGISTER) + number(2, _REGISTER) + number(3, 1) + masked),
        _compare(operator, b"\0"),
    ]


def _expression(name: str, data: bytes) -> Expression:
    return text(1, name) + nested(2, data)


def _payload(base: int, offset: int, length: int) -> Expression:
    return _expression(
        "payload", number(1, _REGISTER) + number(2, base) + number(3, offset) + number(4, length)
    )


def _meta(key: int) -> Expression:
    return _expression("meta", number(1, _REGISTER) + number(2, key))


def _compare(operator: int, value: bytes) -> Expression:
    return _expression("cmp", number(1, _REGISTER) + number(2, operator) + nested(3, attribute(1, value)))


def _lookup(name: str, number_in_batch: int, *, inside: bool = True) -> Expression:
    which = text(1, name) + number(2, _REGISTER) + number(4, number_in_batch)
    return _expression("lookup", which if inside else which + number(5, _LOOKUP_INVERTED))
