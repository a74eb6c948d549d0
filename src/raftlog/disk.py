"""What all that write to the disk share: durable names, and errors that say what to do."""

from __future__ import annotations

import errno
import os
from pathlib import Path

from raftlog.errors import StorageError


def sync_folder(folder: Path) -> None:
    """Make the names in a folder durable."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def storage_error(what: str, error: OSError) -> StorageError:
    """Return an OSError as what a person can act on."""
    hints = {
        errno.ENOSPC: "the disk is full: free space and start the node again",
        errno.EFBIG: "the file size limit is reached: raise it and start the node again",
        errno.EROFS: "the disk is read-only: mount it writable and start the node again",
        errno.EACCES: "the user that runs this node lacks write permission",
    }
    return StorageError(f"{what}: {error.strerror or error}", hint=hints.get(error.errno or 0))
