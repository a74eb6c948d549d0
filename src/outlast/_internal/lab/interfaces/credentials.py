"""Generates each lab's passwords, and stores them in files that only their owner can read."""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.private_files import write_private
from outlast._internal.lab.hosts.agent import programs

FILE: Final = "credentials.json"
PASSFILE: Final = programs.PASSFILE


@dataclass(frozen=True, slots=True)
class Credentials:
    """A lab's passwords, by user. They are left out of the ``repr``."""

    passwords: Mapping[str, str] = field(repr=False)
    passfile: Path

    def password(self, user: str) -> str:
        """Return a user's password. Raises KeyError."""
        return self.passwords[user]


def choose(folder: Path, passwords: Mapping[str, str]) -> None:
    """Store passwords from the user's configuration, by database role, before the lab in ``folder`` is deployed.

    ``generate`` then keeps them instead of creating new ones.
    """
    write_private(folder / FILE, json.dumps(dict(passwords)))


def generate(folder: Path, users: Iterable[str]) -> Credentials:
    """Generate a password for each user that has none yet, and store the passwords in ``folder`` with mode 0600."""
    chosen = load(folder).passwords if (folder / FILE).exists() else {}
    passwords = {user: chosen.get(user) or secrets.token_urlsafe(18) for user in users}
    write_private(folder / FILE, json.dumps(passwords))
    write_private(
        folder / PASSFILE,
        "".join(f"*:*:*:{_escaped(user)}:{_escaped(word)}\n" for user, word in passwords.items()),
    )
    return Credentials(passwords, folder / PASSFILE)


def load(folder: Path) -> Credentials:
    """Read the credentials that ``generate`` stored. Raises HostError if they cannot be read."""
    try:
        return Credentials(json.loads((folder / FILE).read_text()), folder / PASSFILE)
    except (OSError, ValueError) as error:
        raise HostError(f"cannot read the credentials in {folder}: {error}") from error


def _escaped(text: str) -> str:
    """Escape a field for a libpq password file."""
    return text.replace("\\", "\\\\").replace(":", "\\:")
