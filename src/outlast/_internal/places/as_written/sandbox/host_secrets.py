"""Lists the secrets that a host's files define, so that every process that opens the lab can hide them."""

from __future__ import annotations

import contextlib
import json
from typing import Final

from outlast._internal.base.secrets.hiding import StatedSecret, is_log_word
from outlast._internal.base.secrets.variables import defined_secrets
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.lab.hosts.base import Lab

FILE: Final = "secrets.json"
"""The file in a host's directory that holds the result of ``secrets_of``."""


def secrets_of(host: StackHost) -> tuple[str, ...]:
    """Return the secrets that the user's scripts, units and environment files define on a host."""
    secrets = []
    for path, file in host.files.items():
        if file.origin and b"\0" not in file.content[:100]:
            secrets += defined_secrets(path, file.text)
    return tuple(dict.fromkeys(secrets))


def load(lab: Lab) -> list[str]:
    """Return the secrets of all hosts, because a script may pass one to another host."""
    secrets: set[str] = set()
    for host in lab.hosts.values():
        with contextlib.suppress(FileNotFoundError):  # the clients' host has none of the user's files
            secrets.update(json.loads((host.folder / FILE).read_text()))
    hidden = sorted(secrets.difference(lab.hosts))
    return [secret if is_log_word(secret) else StatedSecret(secret) for secret in hidden]
