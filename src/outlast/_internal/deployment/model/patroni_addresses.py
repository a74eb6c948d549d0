"""Compares where a Patroni node listens with the address that it gives the other nodes.

Source: Patroni's postgresql/config.py, resolve_connection_addresses, and api.py, reload_config.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto
from typing import Final, Literal, NamedTuple

from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.model.addresses import AddressBook, ip_version

_USUAL_PORTS: Final = {"postgresql": 5432, "restapi": 8008}


class AddressFlaw(Enum):
    """Why the other nodes may not reach an advertised address."""

    LOCAL = auto()
    """The advertised address is a loopback address or a wildcard."""
    SHARED = auto()
    """Another node advertises the same address, and the address does not belong to this node."""
    NOT_LISTENING = auto()
    """The address belongs to this node, but the server does not listen on it."""
    OTHER_HOST = auto()
    """The server listens on a different IP address than the advertised one. That may be correct behind NAT."""
    OTHER_PORT = auto()


class AdvertisedAddress(NamedTuple):
    """The ``connect_address`` in a node's settings, with its text and its normalised host."""

    node: FileSettings
    at: FileSetting
    text: str
    host: str


class PatroniAddress:
    """The settings ``listen`` and ``connect_address`` of PostgreSQL or of the REST API.

    Attributes:
        listen_hosts: The host part of ``listen``, as written in the file.
        written_host: The host part of ``connect_address``, or of ``listen`` if there is none, as written in the
            file. The other hosts, except ``listen_hosts``, are normalised by ``AddressBook.machine``.
        peer_hosts: The hosts that the other nodes advertise.
        own_host: The node's real address, inferred from ``listen`` or ``restapi.connect_address``, or "" if
            unknown.
        twin: Another node's ``connect_address`` that has the same text, or None.
    """

    def __init__(
        self,
        section: Literal["postgresql", "restapi"],
        settings: FileSettings,
        cluster: Sequence[AdvertisedAddress],
        book: AddressBook,
    ) -> None:
        self.section, self._book = section, book
        self.listen, self.connect = settings[f"{section}.listen"], settings[f"{section}.connect_address"]
        self.listen_hosts, self.listen_port = host_and_port(self.listen.text, _USUAL_PORTS[section])
        self.written_host, self.written_port = host_and_port(
            self.connect.text or self.listen.text, _USUAL_PORTS[section]
        )
        self.advertised_host = book.machine(self.written_host.partition(",")[0])
        self.bound_host = book.machine(self.listen_hosts.partition(",")[0])
        self._api_bound_host = self._host_in(settings["restapi.listen"])
        self._api_host = self._host_in(settings["restapi.connect_address"])

        peers, text = [other for other in cluster if other.node is not settings], self.connect.text
        self.has_peers = bool(peers)
        self.peer_hosts = {peer.host for peer in peers} - {"", "localhost"}
        self.twin = next((peer.at for peer in peers if peer.text == text and peer.at), None)
        own = self.bound_host if ip_version(self.bound_host) else self._api_host
        self.own_host = "" if own in (*self.peer_hosts, "localhost") else own
        self.flaw = self._find_flaw() if self.connect.is_certain else None

    def _host_in(self, setting: FileSetting) -> str:
        """Return the normalised host of a setting.

        Like Patroni, this treats the text after the last colon as the port, even in an IPv6 address without
        brackets.
        """
        return self._book.machine(host_and_port(setting.text)[0])

    def _find_flaw(self) -> AddressFlaw | None:
        host = self.advertised_host
        if host == "localhost" or self.written_host in ("0.0.0.0", "*"):
            return AddressFlaw.LOCAL
        if host and self.twin and self.own_host not in ("", host):
            return AddressFlaw.SHARED
        if self._book.excludes(self.listen_hosts, host):
            is_own = self.bound_host == "localhost" or self._api_bound_host == host
            return AddressFlaw.NOT_LISTENING if is_own else AddressFlaw.OTHER_HOST
        if self.listen and host and self.listen_port != self.written_port and ":" not in self.listen_hosts:
            return AddressFlaw.OTHER_PORT
        return None

    @property
    def host(self) -> str:
        """The node's host, or "" if it is not known.

        This is normally the advertised host. If that looks like a mistake, this is the host that the user probably
        meant, so that other files are not compared with the mistaken value.
        """
        if not self.connect.is_certain:
            return ""
        if self.flaw in (AddressFlaw.LOCAL, AddressFlaw.SHARED):
            return self.own_host or self.bound_host
        if self.flaw is AddressFlaw.OTHER_HOST and self._api_host == self.bound_host:
            return self.bound_host
        return self.advertised_host

    @property
    def port(self) -> int | None:
        """The port at which other hosts reach the server, or None if that is not known."""
        if not self.connect.is_certain:
            return None
        is_direct = self.bound_host == self.advertised_host and bool(self.listen)
        if is_direct or self.flaw in (AddressFlaw.LOCAL, AddressFlaw.SHARED):
            return self.listen_port
        return self.written_port
