"""Classifies a value by its form: a path, a variable reference, a name, a password or a random token."""

from __future__ import annotations

import re
from typing import Final

UUID: Final = r"[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}"

_KEYWORD: Final = re.compile(
    r"(?i)simple|required|optional|stdin|files|md5|scram-sha-256|\d{1,3}"
    r"|jwt,.*|\d+/(?:tcp|udp)|(?:env|file|fd):.*"
)
_PLACEHOLDER: Final = re.compile(r"\W{,3}|[*.]+|<[\w -]+>|\{\{.*|\{[\w.]*\}|%(?:\(\w+\))?[a-zA-Z]|@[A-Z_]+@")
_PATH: Final = re.compile(
    r"(?:~\w*|\.\.?|%[a-zA-Z]|/(?:etc|var|usr|opt|home|root|run|tmp|srv|mnt|data|dev|proc|sys|s?bin|lib))/.*"
    r"|(?:/[a-z0-9._-]+){2,}/?|\.pgpass|[\w./-]+\.(?:key|pem|crt|pub|json|txt|conf|env|gpg|asc|ya?ml|keytab|sh)"
    r"|id_(?:rsa|ecdsa|ed25519)\w*|(?:https?|s3|gs|file)://.*"
)
_TERM: Final = re.compile(
    r"(?i)(?:scram|hmac|sha|md|aes|rsa|ed|x|base|utf|ipv|pkcs|tlsv?|sslv?|krb|pbkdf|rfc|cve|oauth|v)[-#.]?(?:\d|sha).*"
    r"|\d+-?[a-z]+|.*\(\d?\)?"
)
"""Technical terms with digits, such as SHA-256, 128-bit and crypt(3)."""
_IDENTIFIER: Final = re.compile(
    r"""[\dA-F]{24} | [\dTZ:.+-]+  # a WAL segment, a time
    | (?>(?:[\w@-]++\.)+)[a-z]{2,} | [a-z]+-[\da-f]{8,17}  # a host or a file, a resource in AWS
    | [a-z]+/[a-z\d/+.-]+  # a relative path
    | (?:en[opsxP]|wl[psx])[\w.]{,13}  # a network interface
    """,
    re.VERBOSE,
)
_WORD: Final = re.compile(r"(?=.*[aeiouAEIOU])(?!.*[^aeiouyAEIOUY]{4})(?:[A-Za-z][a-z]{2,}|[A-Z]{4,})")
_PIECE: Final = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+")


def is_path(value: str) -> bool:
    return bool(_PATH.fullmatch(value))


def is_switch(value: str) -> bool:
    return value.lower() in ("on", "off", "true", "false", "yes", "no", "null", "none")


def is_placeholder(value: str) -> bool:
    return bool(_PLACEHOLDER.fullmatch(value))


def is_ordinary(value: str) -> bool:
    """Return whether a value is a keyword, a small number or a path, and so is assumed not to be a secret."""
    return is_switch(value) or bool(_KEYWORD.fullmatch(value)) or is_path(value)


def is_like_word(value: str) -> bool:
    """Return whether a value is so short or so plain that harmless text may contain it."""
    return bool(re.fullmatch(r"[a-z]{,11}|.{,5}", value))


def is_name(value: str) -> bool:
    """Return whether a value resembles ``shop-db1``, ``Leader`` or ``service/shop/leader``."""
    parts = re.split(r"[-_./:,= ]", value)
    return all(re.fullmatch(r"(?:[A-Z]?[a-z]{1,11}|[A-Z]{1,11})?\d{,4}", part) for part in parts)


def is_like_password(value: str) -> bool:
    """Return whether a value looks like a password: random, or mixing letters with digits or symbols unlike a name."""
    if len(value) < 6 or re.search(r"\s", value) or is_ordinary(value) or _TERM.fullmatch(value):
        return False
    if is_name(value) and re.search(r"[./:=]|^[a-z]+[-_]|^[A-Z]+_", value):
        return False
    return bool(re.search("[A-Za-z]", value) and re.search(r"[\d!#%&*^]", value)) or is_random(value)


def is_mixed(value: str) -> bool:
    """Return whether a value has capitals, small letters and digits."""
    return all(re.search(characters, value) for characters in ("[A-Z]", "[a-z]", r"\d"))


def is_random(value: str) -> bool:
    """Return whether a value changes between capitals, small letters and digits more often than words do.

    Entropy cannot tell tokens from identifiers: a long identifier has as many different characters as a short token.
    """
    pieces = _PIECE.findall(value)
    separators = len(re.findall(r"[-_./:,=\s]", value.rstrip("=")))
    if len(value) < 12 or len(pieces) < 6 or separators > len(value) / 7:
        return False
    if is_path(value) or _IDENTIFIER.fullmatch(value):
        return False
    if not separators and sum(piece.isdigit() for piece in pieces) >= 4:
        return True
    chars = sum(map(len, pieces))
    word_chars = sum(len(piece) for piece in pieces if _WORD.fullmatch(piece))
    return chars <= 3.5 * len(pieces) and word_chars <= 0.6 * chars


def is_hexadecimal(value: str) -> bool:
    """Return whether a value is a UUID or at least 128 bits in hexadecimal: a token, a hash or an identifier."""
    return bool(re.fullmatch(rf"[0-9a-fA-F]{{32,}}|{UUID}", value))


def is_reference(value: str, *, in_shell: bool) -> bool:
    """Return whether a value seems to be built from variables or commands, rather than to be a literal password."""
    if re.match(r"\\?\$[\w{(@*]|`" if in_shell else r"\$\(|`.*`$|\$\d$|\$[a-z_]+(?:/|::)", value):
        return True
    # Outside a shell, a $ inside a word does not start a variable: "pa$SWORD" is a password.
    variable = r"\$[A-Z_][A-Z_\d]*\b|\$\(.*" if in_shell else r"(?<![^\s:=])\$[A-Z_][A-Z_\d]*$"
    rest, count = re.subn(rf"\$\{{[^{{}}]*\}}|{variable}", "", value)
    return count > 0 and not is_like_password(rest)
