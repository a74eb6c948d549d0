"""Loads the TLS contexts and the users from the files that the `[security]` section names.

The files can be reloaded at run time.
"""

from __future__ import annotations

import asyncio
import logging
import ssl

from raftlog.config import SecuritySettings, require_private
from raftlog.errors import ConfigError
from raftlog.security.users import Users

log = logging.getLogger("raftlog")


class Credentials:
    """A node's TLS contexts and users. Raises ConfigError if a file is invalid.

    Attributes:
        for_clients: The server context of the Kafka and admin ports.
        for_peers: The mutual TLS context for connections that peers open.
        to_peers: The mutual TLS context for connections to peers.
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
        """Reload all files. If any of them is invalid, log the error and keep the current credentials."""
        try:
            self._load()
        except ConfigError as error:
            log.error("reload failed, keeping the current certificates and users: %s", error)
        else:
            log.info("reloaded the certificates and %d users", len(self.users.by_name))

    def is_peer(self, transport: asyncio.BaseTransport) -> bool:
        """Return whether the remote end's verified certificate contains exactly the DNS name ``peer_name``.

        The CA may also issue certificates to non-members, so its signature alone is not enough, and neither
        is a wildcard name.
        """
        names = (transport.get_extra_info("peercert") or {}).get("subjectAltName", ())
        return any(kind == "DNS" and name.lower() == self.settings.peer_name for kind, name in names)

    def _context(self, *, server: bool, mutual: bool) -> ssl.SSLContext:
        settings = self.settings
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3 if mutual else ssl.TLSVersion.TLSv1_2
        context.options |= ssl.OP_NO_RENEGOTIATION
        require_private(settings.key_file)
        try:
            # Pass an empty password, so that OpenSSL never prompts on the terminal.
            context.load_cert_chain(settings.cert_file, settings.key_file, password="")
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
