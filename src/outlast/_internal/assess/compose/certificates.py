"""Chooses the root certificates with which clients verify the servers in a copy of a Compose project."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from outlast._internal.assess.compose.joining import JoinedCluster, log_in
from outlast._internal.base.files import write_atomic

_CERTIFICATE: Final = re.compile(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
"""Matches a certificate, but not the private key that the same file may hold."""
_FILES: Final = """
    SELECT pg_read_file(nullif(current_setting('ssl_ca_file'), ''), 0, 1 << 20, true),
           pg_read_file(nullif(current_setting('ssl_cert_file'), ''), 0, 1 << 20, true)
"""


async def root_certificates(found: JoinedCluster, folder: Path) -> str:
    """Return the clients' ``sslrootcert``. Raises ClusterError.

    It is ``PGSSLROOTCERT``, if that is set. Otherwise it is a new file in `folder` with the nodes' authorities or, if
    they name none, with their own certificates. An entrypoint may generate those, so each copy needs its own file.
    """
    if stated := os.environ.get("PGSSLROOTCERT"):
        return stated if stated == "system" else str(Path(stated).absolute())
    authorities, own = [], []
    for node in found.members:
        if node.host in found.ports:
            dsn = f"host={node.address} port={found.ports[node.host]}"
            _login, (ca_text, own_text) = await log_in(dsn, found.logins[:1], _FILES)
            authorities += _CERTIFICATE.findall(ca_text or "")
            own += _CERTIFICATE.findall(own_text or "")
    file = folder / "client-roots.crt"
    write_atomic(file, "\n".join(dict.fromkeys(authorities or own)) + "\n")
    return str(file)
