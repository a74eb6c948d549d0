"""Undoes a side effect of importing Patroni: ``patroni.file_perm`` sets the process's umask to 077."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator


@contextlib.contextmanager
def kept_umask() -> Iterator[None]:
    """Restore the umask after a with block that imports ``patroni.postgresql`` or ``patroni.validator``."""
    if "patroni.file_perm" in sys.modules:
        yield
        return
    before = os.umask(0o077)
    try:
        yield
    finally:
        os.umask(before)
