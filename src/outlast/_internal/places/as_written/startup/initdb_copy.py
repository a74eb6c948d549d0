"""Caches a copy of initdb's output, so that the labs of an assessment need not each run initdb.

The launcher in ``versions/patroni_builds.py`` creates and unpacks the copy on the host.

Only what initdb wrote is copied. Patroni still bootstraps each lab, with the user's settings and scripts. A copy of a
later state would change what is tested: Patroni starts a copied primary as a standby, and promotes it.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator
from pathlib import Path

from outlast._internal.lab.interfaces.start_copy import START_COPY
from outlast._internal.places.as_written.software.patroni_builds import INITDB_COPIES


@contextlib.contextmanager
def sharing_initdb(root: Path) -> Iterator[None]:
    """Share initdb's output between labs. Wrap this around the bootstrap of the host whose root is ``root``.

    If the cache has a copy, the host receives that copy before the block runs. Otherwise the host runs initdb, and its
    output is cached after the block. This function does nothing unless a cache is set in ``START_COPY``.
    """
    if (copy := START_COPY.get()) is None:
        yield
        return
    directory = root / INITDB_COPIES.lstrip("/")
    directory.mkdir()
    is_cached = copy.load(directory)
    yield
    if not is_cached and (made := next(directory.glob("*.tar"), None)):
        copy.save(made)
    shutil.rmtree(directory, ignore_errors=True)
