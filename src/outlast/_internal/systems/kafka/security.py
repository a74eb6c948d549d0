"""TLS and SASL settings for Kafka clients, read from a librdkafka properties file as ``kcat -F`` accepts it.

Only the file's path is passed to workers and stored with a run. Error messages never quote a line of the
file, because it may contain a password.
"""

from __future__ import annotations

import ssl
import struct
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.kafka import wire

SASL_HANDSHAKE: Final = (17, 1)
SASL_AUTHENTICATE: Final = (36, 0)
BYTES_MAX: Final = 64 << 10
_PROTOCOLS: Final = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
_MECHANISMS: Final = ("SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN")
_FILES: Final = ("ssl.ca.location", "ssl.certificate.location", "ssl.key.location")
_LOGIN: Final = ("sasl.mechanism", "sasl.username", "sasl.password")
_KEYS: Final = ("security.protocol", *_FILES, "ssl.key.password", *_LOGIN)

Ask = Callable[[tuple[int, int], bytes], Awaitable[bytes]]


@dataclass(frozen=True, slots=True)
class KafkaSecurity:
    """The security settings of a connection.

    Attributes:
        tls: The TLS context, or None for plaintext.
        mechanism: The SASL mechanism, or "" for no authentication.
    """

    tls: ssl.SSLContext | None = None
    mechanism: str = ""
    user: str = ""
    password: str = field(default="", repr=False)

    async def log_in(self, ask: Ask) -> None:
        """Authenticate a new connection if a SASL mechanism is set. Raises OSError on failure."""
        if not self.mechanism:
            return
        # imported here because only workers that use SASL need it
        from scramp import ScramClient, ScramException

        try:
            answer = wire.Reader(await ask(SASL_HANDSHAKE, wire.text(self.mechanism)))
            if answer.i16():
                offered = ", ".join(answer.text() for _ in range(answer.count()))
                raise ValueError(f"the broker supports {offered or 'no SASL mechanisms'}")
            if self.mechanism == "PLAIN":
                await _exchange(ask, f"\0{self.user}\0{self.password}")
                return
            scram = ScramClient([self.mechanism], self.user, self.password)
            scram.set_server_first(await _exchange(ask, scram.get_client_first()))
            scram.set_server_final(await _exchange(ask, scram.get_client_final()))
        except (ScramException, ValueError) as error:
            raise ConnectionError(f"cannot log in as {self.user} with {self.mechanism}: {error}") from error


async def _exchange(ask: Ask, message: str) -> str:
    data = message.encode()
    answer = wire.Reader(await ask(SASL_AUTHENTICATE, struct.pack(">i", len(data)) + data))
    error, reason = answer.i16(), answer.text()
    if error:
        raise ValueError(reason or wire.error_name(error))
    return answer.blob().decode()


@cache
def kafka_security(file: str) -> KafkaSecurity:
    """Return the security settings from a properties file, or plaintext settings if ``file`` is "".

    Each process reads the file only once. Raises ConfigError if the file is invalid.
    """
    if not file:
        return KafkaSecurity()
    given = _properties(file)
    protocol = given.get("security.protocol", "").upper()
    if protocol not in _PROTOCOLS:
        raise ConfigError(f"must be one of {', '.join(_PROTOCOLS)}", file=file, key="security.protocol")
    tls = _context(given, file) if protocol.endswith("SSL") else None
    if not protocol.startswith("SASL"):
        return KafkaSecurity(tls)
    for key in _LOGIN:
        if not given.get(key):
            raise ConfigError(f"is required with {protocol}", file=file, key=key)
    mechanism, user, password = (given[key] for key in _LOGIN)
    if mechanism not in _MECHANISMS:
        raise ConfigError(f"must be one of {', '.join(_MECHANISMS)}", file=file, key="sasl.mechanism")
    if mechanism == "PLAIN" and tls is None:
        raise ConfigError(
            "PLAIN would send the password unencrypted", file=file, hint="use SASL_SSL, or SCRAM"
        )
    return KafkaSecurity(tls, mechanism, user, password)


def _properties(file: str) -> dict[str, str]:
    path = Path(file)
    try:
        if not path.is_file() or path.stat().st_size > BYTES_MAX:
            raise ConfigError(f"must be a regular file of at most {BYTES_MAX >> 10} KiB", file=file)
        lines = path.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError as error:
        raise ConfigError(f"cannot be read: {error.strerror}", file=file) from error
    given = {}
    for number, line in enumerate(lines, 1):
        key, _, value = (part.strip() for part in line.partition("="))
        key = "sasl.mechanism" if key == "sasl.mechanisms" else key
        if key in _KEYS:
            given[key] = value
        elif key.startswith(("ssl.", "sasl.")):
            raise ConfigError(
                "this property is not supported",
                file=file,
                line=number,
                hint=f"use only these properties: {', '.join(_KEYS)}",
            )
    return given


def _context(given: Mapping[str, str], file: str) -> ssl.SSLContext:
    authority, certificate, private_key = (given.get(key) for key in _FILES)
    key = "ssl.ca.location"
    try:
        context = ssl.create_default_context(cafile=authority)
        key = "ssl.certificate.location"
        if certificate:
            context.load_cert_chain(certificate, private_key, given.get("ssl.key.password", ""))
    except (OSError, ValueError) as error:
        raise ConfigError(
            f"cannot be used: {error}", file=file, key=key, hint="use PEM-encoded files"
        ) from error
    return context
