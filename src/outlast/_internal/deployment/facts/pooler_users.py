"""Compares the passwords of the nodes' PgBouncers with each other and with the passwords in PostgreSQL.

A wrong password goes unnoticed while PgBouncer reuses its open server connections, but fails when a failover
forces new logins. The comparison writes no password to disk.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import posixpath
import re
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.deployment.facts.services import LiveHost, LiveService
from outlast._internal.deployment.formats.pgbouncer import auth_file_entries, secret_form
from outlast._internal.deployment.remote import printable

_MD5: Final = re.compile("md5[0-9a-f]{32}")
_SCRAM: Final = re.compile(r"SCRAM-SHA-256\$([1-9]\d{0,5}):([\w+/]+=*)\$([\w+/]+=*):\S+")


async def compare_pooler_users(hosts: Sequence[LiveHost]) -> None:
    """Find the PgBouncer users whose passwords differ between nodes, or from the password in PostgreSQL.

    The users' names are recorded in each host's facts.
    """
    nodes = sorted((host for host in hosts if host.facts.server), key=lambda host: host.facts.is_standby)
    hashes = {role: secret for node in nodes for role, secret in node.password_hashes.items()}
    reference: dict[str, str] | None = None
    for host in nodes:
        if (pooler := host.service("pgbouncer")) is None or (users := await _users_of(pooler)) is None:
            continue
        reference = users if reference is None else reference
        auth_user = pooler.pgbouncer.value("auth_user")
        host.facts.unlike_pooler_users = [
            printable(name)
            for name, secret in reference.items()
            if (_are_different(secret, users[name]) if name in users else auth_user in ("", name))
        ]
        host.facts.stale_pooler_users = _stale_users(pooler, users, hashes)


async def _users_of(pooler: LiveService) -> dict[str, str] | None:
    if not (name := pooler.pgbouncer.value("auth_file")):
        return None
    subject, path = "PgBouncer's users", posixpath.join(pooler.directory, name)
    script = '[ -r "$1" ] && { record fact users; cat "$1"; }'
    if (records := await pooler.ask(subject, script, [path])) is None:
        return None
    if "users" not in records["fact"]:
        pooler.host.unobserved.append(subject)
        return None
    return auth_file_entries(records["fact"]["users"])


def _are_different(first: str, second: str) -> bool:
    """Return whether two secrets differ as text.

    Only secrets of the same form are compared, because a hash and a plaintext may represent the same
    password.
    """
    return first != second and secret_form(first) == secret_form(second)


def _stale_users(pooler: LiveService, users: Mapping[str, str], hashes: Mapping[str, str]) -> list[str]:
    if any("password" in database.options for database in pooler.pgbouncer.databases.values()):
        return []  # PgBouncer may log in with the database entry's own password instead.
    return [
        printable(name) for name in users if hashes.get(name) and is_stale(name, users[name], hashes[name])
    ]


def is_stale(role: str, secret: str, stored: str) -> bool:
    """Return whether PgBouncer certainly cannot pass PostgreSQL's password check as ``role``.

    ``secret`` is the password or hash in PgBouncer's auth_file, and ``stored`` is the hash in pg_authid. Source:
    PgBouncer's manual, "auth_file".
    """
    if _MD5.fullmatch(secret) or secret.startswith("SCRAM-"):
        return secret != stored
    # An empty password may be supplied elsewhere, and a non-ASCII one would need SASLprep.
    if not secret or not secret.isascii():
        return False
    if verifier := _SCRAM.fullmatch(stored):
        salted = hashlib.pbkdf2_hmac(
            "sha256", secret.encode(), base64.b64decode(verifier[2]), int(verifier[1])
        )
        stored_key = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
        return base64.b64encode(stored_key).decode() != verifier[3]
    digest = hashlib.md5((secret + role).encode(), usedforsecurity=False).hexdigest()
    return bool(_MD5.fullmatch(stored)) and stored != f"md5{digest}"
