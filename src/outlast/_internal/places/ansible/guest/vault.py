"""Stands in for what the user's Ansible would decrypt."""

from __future__ import annotations

import hashlib
import json
import posixpath
import re
from collections.abc import Callable
from typing import Any, Final

from ansible.errors import AnsibleError
from ansible.plugins.loader import lookup_loader

from .journal import DECRYPT, TLS_SUFFIXES, UNKNOWN, VAULT, PlaybookEvent, record

_READING_LOOKUPS: Final = ("file", "unvault", "template")
_MARKER: Final = re.compile(rf'{VAULT}\w+: (".*")\s*')
_NOT_ONE_SECRET: Final = re.compile(
    r".*(\.(ya?ml|json|conf|cfg|ini|env|j2|sh|sql|service|timer)|pgpass|userlist\.txt|pool_passwd)(\.(vault|enc))?"
)


class VaultFilters:
    """The filter through which each stand-in for an encrypted value passes when Ansible uses it."""

    def filters(self) -> dict[str, Callable[..., object]]:
        return {DECRYPT: _note_use}


def _note_use(value: str, name: str, digest: str, host: str) -> str:
    record(PlaybookEvent("decrypted", str(host), path=str(digest), text=str(value), names=(str(name),)))
    return value


def install_lookup_hook() -> None:
    """Make the lookups that read an encrypted file return a made-up secret."""
    load = lookup_loader.get_with_context

    def load_with_secrets(name: str, *arguments: object, **options: object) -> Any:
        loaded = load(name, *arguments, **options)
        if loaded.object is not None and name.rpartition(".")[2] in _READING_LOOKUPS:
            run = loaded.object.run
            loaded.object.run = lambda *terms, **stated: list(map(_decrypted, run(*terms, **stated)))
        return loaded

    lookup_loader.get_with_context = load_with_secrets


def _decrypted(content: object) -> object:
    """Return a stand-in if a file's content is the marker of an encrypted one. Raises AnsibleError."""
    marker = _MARKER.fullmatch(content) if isinstance(content, str) else None
    if marker is None:
        return content
    path = json.loads(marker[1])
    name = posixpath.basename(path)
    if _NOT_ONE_SECRET.fullmatch(name):
        raise AnsibleError(f"{name} is encrypted, or too large")
    if name.endswith(TLS_SUFFIXES):
        return UNKNOWN + re.sub(r"\W", "_", name)
    digest = hashlib.sha256(path.encode()).hexdigest()
    record(PlaybookEvent("secret", text=name))
    return _note_use(f"x{digest[:15]}", name, digest[:8], "")
