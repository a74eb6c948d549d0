"""TLS for Patroni's REST API on an attached cluster: chooses the certificates, and explains TLS failures."""

from __future__ import annotations

import os
import ssl
from typing import Final

from outlast._internal.places.attached.api_tls import CA_OPTION, CERT_OPTION, ApiTls

HTTPS: Final = "https://"
_NOT_TLS: Final = (
    "WRONG_VERSION_NUMBER",
    "RECORD_LAYER_FAILURE",
    "UNKNOWN_PROTOCOL",
    "PACKET_LENGTH_TOO_LONG",
)
"""The OpenSSL error reasons that occur when the peer answers a handshake in plain text."""
_WRONG_NAME: Final = (62, 64)
"""OpenSSL's verify codes X509_V_ERR_HOSTNAME_MISMATCH and X509_V_ERR_IP_ADDRESS_MISMATCH."""


def tls_context(given: ApiTls) -> ssl.SSLContext:
    """Return a TLS context for the given files. Raises ConfigError.

    Without a CA file, patronictl's ``PATRONI_CTL_CACERT`` variable is used. If neither a client certificate nor a
    key is given, both come from patronictl's variables too.
    """
    ca, cert, key, password = (
        os.environ.get(f"PATRONI_CTL_{name}", "")
        for name in ("CACERT", "CERTFILE", "KEYFILE", "KEYFILE_PASSWORD")
    )
    if given.cert or given.key:
        cert, key = given.cert, given.key
    return ApiTls(given.ca or ca, cert, key).context(password)


def is_tls_failure(error: BaseException | None) -> bool:
    """Return whether the error means that the peer uses TLS, but one side rejected the other."""
    if isinstance(error, ssl.SSLError):
        return getattr(error, "reason", None) not in _NOT_TLS
    return _is_hang_up(error)


def _is_hang_up(error: BaseException | None) -> bool:
    """Return whether the peer closed the connection.

    That can be a TLS failure. With TLS 1.3, a server rejects a client certificate only after the client's handshake
    has finished, and the client may then see a connection reset instead of the TLS alert.
    """
    return isinstance(error, ConnectionResetError | BrokenPipeError) or (
        isinstance(error, ConnectionError) and isinstance(error.__cause__, EOFError)
    )


def explain(url: str, error: OSError) -> str:
    """Return why a request failed, with advice on how to fix a TLS problem."""
    if isinstance(error, ssl.SSLCertVerificationError):
        remedy = (
            "use a host name that is listed in the certificate"
            if error.verify_code in _WRONG_NAME
            else f"specify the CA certificate with {CA_OPTION}"
        )
        return f"{url}: the server certificate is not trusted ({error.verify_message}); {remedy}"
    reason = str(error) or "no response"
    if not url.startswith(HTTPS):
        return f"{url}: {reason}" + (
            "; if the server uses TLS, use an https:// URL" if _is_hang_up(error) else ""
        )
    if is_tls_failure(error):
        return (
            f"{url}: {reason}; the server appears to require a trusted client certificate, so specify one with "
            f"{CERT_OPTION}"
        )
    return f"{url}: {reason}" + ("; the server does not use TLS" if isinstance(error, ssl.SSLError) else "")
