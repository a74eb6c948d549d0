"""Classifies a setting's or variable's name by whether its value is likely to be a secret.

The common naming styles are recognised: DBPASS, PASSWORD_REPL, repo1-s3-key, apiToken2.
"""

from __future__ import annotations

import enum
import functools
import re
from typing import Final


class NameKind(enum.Enum):
    """The kind of value that a setting's name suggests."""

    SECRET = enum.auto()
    LOGIN = enum.auto()
    """The value is ``user:password``, or a token."""
    USER = enum.auto()
    """The value is a user name, which may be followed by ``:password`` or ``:group``."""
    KEY = enum.auto()
    """The name ends like ``STRIPE_KEY`` or ``LEADER_KEY``. The value may be a secret, or name an entry in a store."""
    MAYBE_SECRET = enum.auto()
    """The name is ambiguous, such as ``key``. The value is a secret only if it looks like one."""
    PUBLIC = enum.auto()
    """The value is assumed not to be a secret, even if it looks random."""
    UNKNOWN = enum.auto()


CUES: Final = (
    *("pass", "pw", "psw", "psk", "secret", "token", "key", "salt", "community", "sig=", "signature"),
    *("cred", "auth", "login", "digest", "_pin", "_user=", "userinfo", "user_info"),
)
"""A line of a log is searched for the name of a secret only if it contains one of these."""

# The patterns below match a normalised name: lower case, without digits, and with "_" around each word.
_SECRET: Final = re.compile(
    r"passw(?:or[dt]|d)?s?|pass_?phrase|passcode|secrets?(?!ar)|tokens?(?=_)"
    r"|(?:(?<!by)(?<!com)(?<!ask)(?<!sur)pass|pwd?|pswd?|psk|pword|_salt|_community)(?=_)"
    r"|(?:auth|api|access|account|private|encryption|licen[cs]e|signing|shared|cipher|routing|integration"
    r"|azure|storage|gcs|sodium|pgp|customer|master)_?key(?=_)"
)
_LOGIN: Final = re.compile(
    r"(?:cred(?:ential)?s?|auth|authorization|login|user_?(?:pass|pwd|info)|etcd\w*_user|^_digest)_$|_creds?_"
)
_MAYBE_SECRET: Final = re.compile(
    r"keys?(?=_)|_sig(?:nature)?(?=_)|_pw|_pass(?!ed|ing|ive|es_|thr)|_pin_|credential"
)
_KEY: Final = re.compile(r"[a-z](?<!ssl)(?<!tls)_key_$|_(?:sig|signature|credentials?)_$")
_ABOUT_SECRET: Final = re.compile(
    r"(?:file|filename|path|dir|command|cmd|script|prompt|regex|encryption|length|stdin)s?_"
    r"|_(?:len|min|max|type|method|mode|format|algorithm|policy|ttl|timeout|age|days|count|retries|expiry|expires"
    r"|lifetime|url|uri|endpoint|env|environment|name|var|variable|field|header|query|authentication|required|enabled|msg|message|usage)_"
)
"""Suffixes of settings that only describe a secret, such as ``password_file`` or ``token_ttl``."""
_MENTION: Final = re.compile(r"passfile|credential|_(?:key|sig|signature|authorization)_$")
_OWNER: Final = re.compile(r"_(?:user|username|id|host|server|prefix|refs?|status|result|state)_$")
_NOT_SECRET: Final = re.compile(
    r"^_no_|nopasswd|^_(?:load|import)_credential|(?<!pg)pool_passwd|_(?:proxy|fastcgi|first)_pass_$"
    r"|(?:pub|public|trigger|partition|primary|shard|sort|topology|host|kms)_?key(?!\w{,20}_(?:pass|secret))"
)
_PUBLIC: Final = re.compile(
    r"_(?:sha|md|hash|commit|rev|revision|version|fingerprint|serial|etag|id|identifier|scope|namespace|cluster"
    r"|host|server|node|bucket|container|account|slot|database|db|ciphers?|label|image)s?_$"
    r"|(?:name|sum|[ug]uid|file|path|dir)_$"
)
_PASSWORD_FILE: Final = re.compile(r"pass|pwd|userlist|secret|token|pcp\.conf|key$|\.(pem|crt)$|^id_")


@functools.lru_cache(maxsize=1024)
def name_kind(name: str) -> NameKind:
    """Return the kind of value that a setting's name suggests."""
    words = _normalised(name)
    if _NOT_SECRET.search(words):
        return NameKind.PUBLIC
    if _LOGIN.search(words) and not _ABOUT_SECRET.search(words):
        return NameKind.LOGIN
    secret = max(_SECRET.finditer(words), key=re.Match.start, default=None)
    if found := secret or _MAYBE_SECRET.search(words):
        rest = words[found.end() :]
        if _ABOUT_SECRET.search(rest):
            return NameKind.PUBLIC
        if secret and not _OWNER.search(rest):
            return NameKind.SECRET
        return NameKind.KEY if _KEY.search(words) else NameKind.MAYBE_SECRET
    if words.endswith("user_"):
        return NameKind.USER
    return NameKind.PUBLIC if _PUBLIC.search(words) else NameKind.UNKNOWN


def mentions_secret(name: str) -> bool:
    """Return whether a setting is named like a secret, or is about one, as ``password_file`` is."""
    words = _normalised(name)
    return bool(_SECRET.search(words) or _MENTION.search(words))


def names_password(name: str) -> bool:
    """Return whether a name ends in a word for "password", and so leaves no doubt about its value."""
    return _normalised(name).endswith(("password_", "passwd_", "passphrase_"))


def _normalised(name: str) -> str:
    spelled = re.sub(r"(?i)s3.key", "access_key", name)
    return "_".join(["", *re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", spelled), ""]).lower()


def is_password_file(path: str, text: str) -> bool:
    """Return whether a file may consist of passwords or keys, so that no line of it can be shown."""
    return bool(_PASSWORD_FILE.search(path.rpartition("/")[2])) or len(text.split()) <= 1
