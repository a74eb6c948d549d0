"""Imitates a kernel that lacks features, in every Python process that a test starts."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

WSL2 = """
import errno, os
from outlast._internal.lab.net import nft, sockets

def refuse(connection):
    raise OSError(errno.EOPNOTSUPP, os.strerror(errno.EOPNOTSUPP))

sockets.destroy = refuse
nft.FAMILY_BRIDGE = 9  # no kernel has this family
"""
"""A kernel without NF_TABLES_BRIDGE and INET_DIAG_DESTROY."""

NO_BRIDGE_FILTER = "from outlast._internal.lab.net import nft\nnft.FAMILY_BRIDGE = 9\n"
NO_FILTER = NO_BRIDGE_FILTER + "nft.FAMILY_IPV4 = 9\n"


def imitate(kernel: str, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the source ``kernel`` at the start of each new interpreter."""
    (directory / "sitecustomize.py").write_text(kernel)
    monkeypatch.setenv("PYTHONPATH", str(directory), prepend=os.pathsep)
