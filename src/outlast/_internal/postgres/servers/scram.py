"""Computes SCRAM verifiers on the client, so that ASCII passwords do not appear in SQL statements.

Servers log statements, store them in their statistics and print them with errors.
Source: RFC 5802, section 3; PostgreSQL manual, "pg_authid".
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import secrets
from typing import Final

ITERATIONS: Final = 4096
SALT_BYTES: Final = 16


def verifier(password: str, salt: bytes | None = None, *, iterations: int = ITERATIONS) -> str:
    """Return the SCRAM verifier to use in ``PASSWORD '…'``. The server stores it unchanged.

    A non-ASCII password must be normalized before it is hashed. Such a password is returned unchanged, so that the
    server normalizes it exactly as clients do. Hashing takes a few milliseconds.
    """
    if not password.isascii():
        return password
    salt = secrets.token_bytes(SALT_BYTES) if salt is None else salt
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, iterations)
    client_key = hmac.digest(salted, b"Client Key", "sha256")
    server_key = hmac.digest(salted, b"Server Key", "sha256")
    stored_key = hashlib.sha256(client_key).digest()
    return f"SCRAM-SHA-256${iterations}:{_text(salt)}${_text(stored_key)}:{_text(server_key)}"


def _text(data: bytes) -> str:
    return base64.b64encode(data).decode()
