"""Replaces secrets with random values. Equal passwords stay equal, and different plain-text ones stay different.

All other text is kept, because a lab must be able to run the files that ``outlast collect`` copies.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import hmac
import re
import secrets
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from outlast._internal.base.secrets import values
from outlast._internal.base.secrets.search import find_secrets
from outlast._internal.base.secrets.source import SecretPlace, SourceText
from outlast._internal.deployment.remote import encoded

_HASH: Final = re.compile(r"md5[0-9a-f]{32}|SCRAM-SHA-256\$.+|AES[\w+/=]{24,}")
_PLAIN_WORD: Final = re.compile(r"[a-z_]{,11}|\d{,11}|.{,5}", re.DOTALL)
_STATED_NAME: Final = re.compile(
    r"""(?im)(?:\b(?:user|username|dbname|host|scope)["']? ?[:=] ?|(?-i: -U )|\b(?:create|alter) (?:user|role) )"""
    r"""["']?([\w.-]++)(?!:)"""
)
_PREFIX_CHARS: Final = 6
"""The length of the keys in `Passwords._by_prefix`, an index that finds known secrets anywhere in a text.

A shorter secret is never indexed, because it matches `_PLAIN_WORD`.
"""


def _md5(text: str) -> str:
    return hashlib.md5(encoded(text), usedforsecurity=False).hexdigest()


def _is_hash_of(place: SecretPlace, password: str) -> bool:
    """Return whether ``place.value``, a secret found in a file, is a SCRAM or MD5 hash of `password`.

    Sources: RFC 5802, and pg_authid in PostgreSQL's manual.
    """
    if scram := re.fullmatch(r"SCRAM-SHA-256\$(\d{1,5}):(.+)\$.+:(.+)", place.value):
        with contextlib.suppress(ValueError):
            salted = hashlib.pbkdf2_hmac(
                "sha256", encoded(password), base64.b64decode(scram[2]), int(scram[1])
            )
            return hmac.digest(salted, b"Server Key", "sha256") == base64.b64decode(scram[3])
    return place.value in (_md5(password), "md5" + _md5(password + place.user))


class Passwords:
    """Finds the secrets in a set of files, and replaces each secret consistently in all of them.

    The files are given as pairs of path and text.

    Attributes:
        notes: Warnings about replacements that the user should check.
    """

    def __init__(self, files: Iterable[tuple[str, str]]) -> None:
        self._places = {file: find_secrets(SourceText(*file)) for file in dict.fromkeys(files)}
        # A replacement has 32 letters and digits, so it needs no quoting and is also valid as Consul's gossip key.
        self._new: dict[str, str] = defaultdict(lambda: "pw" + secrets.token_hex(15))
        self._first_md5: dict[tuple[str, str], str] = {}
        self._known: set[str] = set()
        for (path, text), places in self._places.items():
            file = SourceText(path, text)
            # A supposed password in a comment may be only an example, or a name that other files refer to. Replace that
            # value elsewhere only if it looks like a real password.
            self._known.update(
                place.value
                for place in places
                if not file.is_in_comment(place.start)
                or values.is_mixed(place.value)
                or values.is_random(place.value)
            )
        # A password such as "postgres" is also a name, so it is replaced only where it is used as a password.
        paths = " ".join(path for path, _ in self._places)
        names = {name for _, text in self._places for name in _STATED_NAME.findall(text)}
        self._words = {
            secret
            for secret in self._known
            if _PLAIN_WORD.fullmatch(secret) or secret in names or secret in paths
        }
        self._by_prefix: dict[str, list[str]] = {}
        for secret in sorted(self._known - self._words, key=len, reverse=True):
            self._by_prefix.setdefault(secret[:_PREFIX_CHARS], []).append(secret)
        self.notes: set[str] = set()

    def replaced(self, path: str, text: str) -> str:
        """Return a file's text with the new secrets."""
        places = self._places.get((path, text))
        if places is None:
            places = find_secrets(SourceText(path, text))
        parts, position = [], 0
        for place in places:
            parts += [self._without_known(text[position : place.start]), self._replacement(path, place)]
            position = place.end
        text = "".join([*parts, self._without_known(text[position:])])
        if not self._words.isdisjoint(re.findall(r"\w+", text) + re.findall(r"[\w.-]+", text)):
            self.notes.add(
                "a password is also a plain word in the files: it was replaced only where it is a password"
            )
        return text

    def _without_known(self, text: str) -> str:
        """Return `text` with each known secret replaced, even where the text does not mark it as a password.

        A secret of fewer than 12 characters matches only as a whole word. Secrets that are also ordinary words or
        names are not replaced.
        """
        parts, position = [], 0
        for start in range(len(text)):
            for secret in self._by_prefix.get(text[start : start + _PREFIX_CHARS], ()):
                if start < position or not text.startswith(secret, start):
                    continue
                end = start + len(secret)
                if len(secret) >= 12 or not (
                    text[start - 1 : start].isalnum() or text[end : end + 1].isalnum()
                ):
                    parts += [text[position:start], self._new[secret]]
                    position = end
        return "".join([*parts, text[position:]])

    def _key_of_hash(self, place: SecretPlace) -> str:
        """Return the key of the replacement for a hash whose password is not known.

        A user's hashes share one replacement, because different salts or formats may hide the same password. MD5
        hashes have no random salt, so two different ones in the same format stand for different passwords.
        """
        if place.form == "pcp" or place.value.startswith("md5"):
            first = self._first_md5.setdefault((place.user, place.form), place.value)
            if place.value != first:
                return f"\0{place.value}"
        return f"\0{place.user or place.value}"

    def _replacement(self, path: str, place: SecretPlace) -> str:
        if place.form == "basic":
            return base64.b64encode(f"{place.user}:{self._new[place.value]}".encode()).decode()
        if place.form != "pcp" and not _HASH.fullmatch(place.value):
            return self._new[place.value]
        password = next((secret for secret in self._known if _is_hash_of(place, secret)), None)
        new = self._new[password or self._key_of_hash(place)]
        if password is None:
            self.notes.add(
                f"{path}: a hashed or encrypted password matches no other, so its copy got a new one of its own"
            )
        if place.form == "pcp":
            return _md5(new)
        if password and place.value.startswith("md5"):
            return "md5" + _md5(new + place.user)
        return f"TEXT{new}" if "passwd" in path else new
