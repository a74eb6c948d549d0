"""Reads when the certificates in a PEM file expire. It needs no library, because a review runs without extras."""

from __future__ import annotations

import base64
import contextlib
import re
from datetime import UTC, datetime, timedelta
from typing import Final

EXPIRY_NOTICE: Final = timedelta(days=30)
_VERIFIES: Final = re.compile(
    r"(?i)\bverify[ _-](required|ca|full)\b|verify_client\W+required|cert.auth\W+true|\bclientcert=|\bcacert\b"
)
_CERTIFICATE: Final = re.compile(rb"-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----")
_VALIDITY: Final = re.compile(
    rb"\x30[\x1e\x20\x22](?:\x17\x0d|\x18\x0f)\d{12,14}Z(?:\x17\x0d|\x18\x0f)(\d{12}|\d{14})Z"
)
"""Matches the DER sequence of notBefore and notAfter (RFC 5280, section 4.1.2.5)."""


def asks_for_verification(configuration: str) -> bool:
    """Return whether a program with this configuration verifies certificates."""
    return bool(_VERIFIES.search(configuration))


def expiry_of(pem: bytes, *, is_authority: bool) -> datetime | None:
    """Return when a file stops working, or None if it holds no certificate.

    A server presents its first certificate. A bundle of authorities may work for as long as any of them does.
    """
    ends = []
    for encoded in _CERTIFICATE.findall(pem):
        with contextlib.suppress(ValueError):
            if validity := _VALIDITY.search(base64.b64decode(encoded)):
                ends.append(_time_of(validity[1].decode()))
    if not ends:
        return None
    return max(ends) if is_authority else ends[0]


def _time_of(digits: str) -> datetime:
    if len(digits) == len("YYMMDDhhmmss"):
        digits = ("20" if digits < "50" else "19") + digits
    return datetime.strptime(digits, "%Y%m%d%H%M%S").replace(tzinfo=UTC)
