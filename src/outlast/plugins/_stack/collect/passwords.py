"""Replaces secrets with random ones. Those that were equal stay equal, and those that differed still differ."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import hmac
import itertools
import re
import secrets
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple
from urllib.parse import unquote

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError
from ruamel.yaml.tokens import AliasToken, AnchorToken, ScalarToken, TagToken, ValueToken

from outlast._secrets import _SECRET_SHAPE, _SECRET_VALUE, HIDDEN, redacted_value
from outlast.plugins._deployment.remote import encoded

_FORMATS: Final = (
    (r"pgpass", r"^(?:(?:\\.|[^:\\\n])*:){4}(?P<secret>[^\r\n]+)"),
    (r"pcppass", r"^(?:[^:\n]*:){3}(?P<secret>[^\r\n]+)"),
    (r"passwd|pcp\.conf", r"^#?(?P<user>[^:\s]+):(?:TEXT)?(?P<secret>[^\r\n]+)"),
    (r"pgpool.*conf", r"password\s*=\s*'TEXT(?P<secret>(?:''|[^'\n])+)"),
    (r"haproxy", r"^[ \t#]*user .*?password[ \t]+(?P<secret>\S+)"),
    (
        r"consul",
        r'\b(?:encrypt|master|initial_management|agent\w*|default|replication)"?\s*[=:]\s*"(?P<secret>[^"]+)',
    ),
    (r"zoo|jaas", r'\buser_\w+\s*=\s*"(?P<secret>[^"]+)'),
    ("", r'^[; \t]*"(?P<user>[^"$/\n]+)"[ \t]+"(?P<secret>(?:""|[^"\n])+)"'),
    ("", r"(?:^|['\"])[\w.*-]+:(?:\d+|\*):(?:[\w*-]+:){1,2}(?P<secret>[^\s'\"]+)"),
    ("", r"(?i)\b(?:user|role)\s+\W{,2}(?P<user>\w+)[^;']{,200}?\spassword\s+E?'(?P<secret>(?:''|[^'\n])+)'"),
    ("", r"\bauth_pass[ \t]+\"?(?P<secret>[^\s\"]+)"),
    ("", r"(?:stats[ \t]+auth|[ \t](?:-u|--user)|\bauth:)[ \t=]+['\"]?[\w$.{}-]+:(?P<secret>[^\s'\"]+)"),
    ("", r"(?i)\$\{\w*(?:pass|pw|secret|token)\w*:?[-=]['\"]?(?P<secret>[^}'\"\n]+)"),
    ("", r"(?i)authorization\W+basic[\\ ]+(?P<basic>)(?P<secret>[\w+/=]+)"),
    ("", r"://[^:/\s]*:(?P<url>)(?P<secret>(?!\d+[,/])(?:(?!://)\S)+)@"),
    ("", r"passphrase_command\W+(?:[\w/]*/)?echo[ '\"]+(?P<secret>[^'\"\n]+)"),
    # Files that hold only a secret:
    (r"pass|pw|secret|token|key|cred", r"\A(?!#!|\w+=[^=\s])(?P<secret>\S+)\s*\Z"),
    ("", r"\A(?P<secret>\w[\w+/-]{19,}=*)\s*\Z"),
)
"""Patterns for a file's path and for a secret in it. The first pattern that covers a place counts."""
_HASH: Final = re.compile(r"md5[0-9a-f]{32}|SCRAM-SHA-256\$.+|AES[\w+/=]{24,}")
_SETTING: Final = re.compile(
    r"(?is).*(?:cluster.token\W+\S+|--no-password\s+\S+|\b(?:key|sig)\W+[\w-]{,11}\W*|(?:key|pwd|credentials)[\s=:'\"]+[~.]*/[\w.-]+/.*"
    r"|\.(?:key|pem)\W*|[\s=:'\"](?:on|off|true|false|yes|no|null|none|simple|[01])\W*)"
)
"""A name and a value that only look like a secret's."""


class _Place(NamedTuple):
    start: int
    end: int
    secret: str
    user: str = ""
    form: str = ""


def _by_format(path: str, text: str) -> Iterator[_Place]:
    for match in (
        m for name, pattern in _FORMATS if re.search(name, path) for m in re.finditer(pattern, text, re.M)
    ):
        groups, secret = match.groupdict(), match["secret"]
        user, form = groups.get("user", ""), "pcp" if path.endswith("pcp.conf") else ""
        if "basic" in groups:
            with contextlib.suppress(ValueError):
                (user, secret), form = base64.b64decode(secret).decode().split(":", 1), "basic"
        else:
            secret = (
                unquote(secret) if "url" in groups else _unescaped(secret, text[match.start("secret") - 1])
            )
        yield _Place(*match.span("secret"), secret, user, form)


def _unescaped(written: str, before: str) -> str:
    return written.replace(before * 2, before) if before in ("'", '"') else re.sub(r"\\(.)", r"\1", written)


def _by_yaml_key(text: str) -> Iterator[_Place]:
    with contextlib.suppress(YAMLError):  # the patterns still apply to a malformed file
        scanned = [one for one in YAML(typ="safe", pure=True).scan(text) if not isinstance(one, TagToken)]
        anchors = {a.value: b for a, b in itertools.pairwise(scanned) if isinstance(a, AnchorToken)}
        tokens = [one for one in scanned if not isinstance(one, AnchorToken)]
        for key, colon, written in zip(tokens, tokens[1:], tokens[2:], strict=False):
            value = anchors.get(written.value) if isinstance(written, AliasToken) else written
            if (
                isinstance(key, ScalarToken)
                and isinstance(colon, ValueToken)
                and isinstance(value, ScalarToken)
                and redacted_value(value.value and "x", key.value) == HIDDEN
                and not _SETTING.fullmatch(f"{key.value}: {value.value}")
            ):
                start, quote = value.start_mark.index, int(value.style in ("'", '"'))
                end = start + len(text[start : value.end_mark.index].rstrip())
                yield _Place(start + quote, end - quote, value.value)


def _by_name(path: str, text: str) -> Iterator[_Place]:
    is_python = path.endswith(".py") or re.match("#!.*python", text)
    for match in _SECRET_VALUE.finditer(text):
        mark, start = match["nested"] or match["quote"] or "", match.end("lead")
        written, before = text[start + len(mark) : match.end() - len(mark)], _line_before(text, start)
        if not mark:
            is_code = is_python and not len(re.findall("['\"]", before)) % 2
            is_syntax = written[0] in "&{[" or written == "!!str" or f"&{written[1:].rstrip(',}')} " in text
            if is_code or (path.endswith("ml") and re.search(r":\s+$", before) and is_syntax):
                continue
            written = written.rstrip(";)" if text.startswith("#!") else "")
        if written and not _SETTING.fullmatch(before[-40:] + written):
            yield _Place(start + len(mark), start + len(mark) + len(written), _unescaped(written, mark))
    for match in _SECRET_SHAPE.finditer(text):
        start = match.start() + len(match["lead"] or match["user"] or match["hook"] or "")
        yield _Place(start, match.end(), text[start : match.end()])


def _line_before(text: str, position: int) -> str:
    return text[text.rfind("\n", 0, position) + 1 : position]


def _places(path: str, text: str) -> list[_Place]:
    """Return where a file has secrets. A reference to a variable is not a secret."""
    is_script = text.startswith("#!") or path.endswith((".sh", ".service"))
    reference = r"\\?\$[\w{(]|`|%s$|\{\w*\}$" if is_script else r"\$(\{\w+\}|[A-Z_]+)$|\$\("
    keyed = _by_yaml_key(text) if path.endswith((".yml", ".yaml", ".json")) else ()
    places: list[_Place] = []
    for place in (*keyed, *_by_format(path, text), *_by_name(path, text)):
        is_literal = re.fullmatch(r"[\w \t]+='", _line_before(text, place.start))
        is_new = all(place.end <= other.start or other.end <= place.start for other in places)
        if is_new and (is_literal or not re.match(reference, place.secret)):
            places.append(place)
    return sorted(places)


def _md5(text: str) -> str:
    return hashlib.md5(encoded(text), usedforsecurity=False).hexdigest()


def _is_hash_of(place: _Place, password: str) -> bool:
    """Sources: RFC 5802, and pg_authid in PostgreSQL's manual."""
    if scram := re.fullmatch(r"SCRAM-SHA-256\$(\d{1,5}):(.+)\$.+:(.+)", place.secret):
        with contextlib.suppress(ValueError):
            salted = hashlib.pbkdf2_hmac(
                "sha256", encoded(password), base64.b64decode(scram[2]), int(scram[1])
            )
            return hmac.digest(salted, b"Server Key", "sha256") == base64.b64decode(scram[3])
    return place.secret in (_md5(password), "md5" + _md5(password + place.user))


class Passwords:
    """The replacements for the secrets of some files, given as paths and texts. notes: what the user should check."""

    def __init__(self, files: Iterable[tuple[str, str]]) -> None:
        files = list(files)
        # 32 letters and digits need no quoting, and are also valid as Consul's gossip key.
        self._new: dict[str, str] = defaultdict(lambda: "pw" + secrets.token_hex(15))
        self._known = {
            place.secret
            for path, text in files
            for place in _places(path, text)
            if not _line_before(text, place.start).lstrip().startswith(("#", ";"))
        }
        # A password such as "postgres" is also a name, so it is replaced only where it is stated as a password.
        paths = " ".join(path for path, _ in files)
        self._words = {
            one for one in self._known if re.fullmatch(r"[a-z_]{,11}|\d{,11}|.{,5}", one) or one in paths
        }
        self.notes: set[str] = set()

    def replaced(self, path: str, text: str) -> str:
        """Return a file's text with the new secrets."""
        for place in reversed(_places(path, text)):
            text = text[: place.start] + self._replacement(path, place) + text[place.end :]
        for secret in sorted(self._known - self._words, key=len, reverse=True):
            form = "{}" if len(secret) >= 12 else r"(?<![^\W_]){}(?![^\W_])"
            text = re.sub(form.format(re.escape(secret)), self._new[secret], text)
        if any(re.search(rf"(?<!\w){re.escape(word)}(?!\w)", text) for word in self._words):
            self.notes.add(
                "a password is also a plain word in the files: it was replaced only where it is a password"
            )
        return text

    def _replacement(self, path: str, place: _Place) -> str:
        if place.form == "basic":
            return base64.b64encode(f"{place.user}:{self._new[place.secret]}".encode()).decode()
        if place.form != "pcp" and not _HASH.fullmatch(place.secret):
            return self._new[place.secret]
        password = next((one for one in self._known if _is_hash_of(place, one)), None)
        new = self._new[password or f"\0{place.user or place.secret}"]
        if password is None:
            self.notes.add(
                f"{path}: a hashed or encrypted password matches no other, so it got a new one of its own"
            )
        if place.form == "pcp":
            return _md5(new)
        if password and place.secret.startswith("md5"):
            return "md5" + _md5(new + place.user)
        return f"TEXT{new}" if "passwd" in path else new
