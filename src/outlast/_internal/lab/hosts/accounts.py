"""Per-lab passwd and group files, which give the name ``postgres`` to the uid that runs the servers.

initdb refuses to run under a uid that has no name, and pg_autoctl connects as the operating system user. On
the machine itself, that uid may not exist or may belong to a different user. All other accounts are copied
unchanged.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

SERVER_USER: Final = "postgres"
SERVER_UID: Final = 1000

_SERVER_ENTRIES: Final = {
    Path("/etc/passwd"): f"{SERVER_USER}:x:{SERVER_UID}:{SERVER_UID}::/tmp:/bin/sh".encode(),
    Path("/etc/group"): f"{SERVER_USER}:x:{SERVER_UID}:".encode(),
}


def with_entry(content: bytes, entry: bytes) -> bytes:
    """Return the content of a passwd or group file, with ``entry`` replacing any line of the same name or id."""
    name, _password, number = entry.split(b":")[:3]
    others = [
        line
        for line in content.splitlines()
        if (fields := line.split(b":"))[0] != name and fields[2:3] != [number]
    ]
    return b"\n".join([entry, *others, b""])


def copies(lab_folder: Path) -> dict[Path, Path]:
    """Return a mapping from each system account file to the lab's copy, which is mounted over it."""
    return {path: lab_folder / f"etc-{path.name}" for path in _SERVER_ENTRIES if path.exists()}


def write_copies(lab_folder: Path) -> None:
    """Write the lab's copies of this machine's account files, unless they already exist."""
    for path, copy in copies(lab_folder).items():
        if not copy.exists():
            copy.write_bytes(with_entry(path.read_bytes(), _SERVER_ENTRIES[path]))
            copy.chmod(0o644)


def edit_in_place() -> None:
    """Add the server user directly to /etc/passwd and /etc/group.

    Call this only inside a container that has its own /etc.
    """
    for path, entry in _SERVER_ENTRIES.items():
        path.write_bytes(with_entry(path.read_bytes() if path.exists() else b"", entry))
