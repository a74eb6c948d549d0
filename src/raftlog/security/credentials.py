"""What the files of `[security]` hold: TLS contexts and users. They can be read again while the node runs."""

from __future__ import annotations

import asyncio
import logging
import ssl

from raftlog.config import SecuritySettings, require_private
from raftlog.errors import ConfigError
from raftlog.security.users import Users

log = logging.getLogger("raftlog")


class Credentials:
    """A node's keys and whom it trusts. Raises ConfigError.

    for_clients: the context of the Kafka and admin ports. for_peers, to_peers: of accepted and of dialled connections
    between members, where both ends show a certificate.
    """

    def __init__(self, settings: SecuritySettings) -> None:
        self.settings = settings
        self._load()

    def _load(self) -> None:
        self.for_clients, self.for_peers, self.to_peers, self.users = (
            self._context(server=True, mutual=False),
            self._context(server=True, mutual=True),
            self._context(server=False, mutual=True),
            Users(self.settings.users_file),
        )

    def reload(self) -> None:
        """Read all files again; if one is wrong, log that and change nothing."""
        try:
            self._load()
        except ConfigError as error:
            log.error("reload failed, keeping the current certificates and users: %s", error)
        else:
            log.info("reloaded the certificates and %d users", len(self.users.by_name))

    def is_peer(self, transport: asyncio.BaseTransport) -> bool:
        """Whether the other end's verified certificate has peer_name. The CA may sign for others too, so neither
        its signature alone nor a wildcard is enough."""
        names = (transport.get_extra_info("peercert") or {}).get("subjectAltName", ())
        return any(kind == "DNS" and name.lower() == self.settings.peer_name for kind, name in names)

    def _context(self, *, server: bool, mutual: bool) -> ssl.SSLContext:
        settings = self.settings
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3 if mutual else ssl.TLSVersion.TLSv1_2
        context.options |= ssl.OP_NO_RENEGOTIATION
        require_private(settings.key_file)
        try:
            context.load_cert_chain(settings.cert_file, settings.key_file, password="")  # never prompt
        except OSError as error:
            raise ConfigError(
                f"cannot use {settings.cert_file} with {settings.key_file}: {error.strerror}",
                hint="set security.cert_file and key_file to a PEM certificate and its unencrypted PEM key",
            ) from error
        if mutual:
            context.verify_mode = ssl.CERT_REQUIRED
            try:
                context.load_verify_locations(settings.peer_ca_file)
            except OSError as error:
                raise ConfigError(
                    f"cannot use {settings.peer_ca_file}: {error.strerror}",
                    hint="set security.peer_ca_file to a PEM file of CA certificates",
                ) from error
        return context
