"""Says whether a text may hold a secret that the detector cannot locate, for callers that can do without the text."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.secrets.hiding import secrets_in
from outlast._internal.base.secrets.names import mentions_secret

_OPAQUE: Final = re.compile(r"://|(?=[A-Za-z+=]*\d)(?=\d*[A-Za-z])[A-Za-z0-9+=]{16}|[0-9a-f-]{36}")
_NEAR_SECRET: Final = re.compile(
    r"pass|auth|key(?![a-z])|vault|command|conninfo|://|\w:\S{,200}@|-----|SCRAM-|md5\w|[A-Za-z0-9+/]{32}|^\W*value\b",
    re.IGNORECASE,
)


def may_hold_secret(name: str, value: object) -> bool:
    """Return whether a custom parameter or tag may hold a secret. Any URL or random string may be a credential."""
    # A short value, as in token_ttl = 30min, is not a secret.
    is_small = re.fullmatch(r"\d{,6} ?[a-zB]{,3}|(?i:true|false)", str(value))
    if mentions_secret(name) and not is_small:
        return True
    return bool(secrets_in(value, name) or _OPAQUE.search(str(value)[:4096]))


def may_be_near_secret(line: str) -> bool:
    """Return whether a line of a file may hold a secret, or be followed by one. The test is deliberately broad."""
    return mentions_secret(line) or bool(_NEAR_SECRET.search(line))
