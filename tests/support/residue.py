"""Searches the machine for what a lab left behind, without asking Outlast."""

from __future__ import annotations

import os
from pathlib import Path


def traces(state: Path) -> list[str]:
    """Return every process and mount on the machine that refers to a state directory."""
    found = []
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal() or entry.name == str(os.getpid()):
            continue
        try:
            line = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
            where = str((entry / "cwd").readlink())
        except OSError:
            continue
        if str(state) in line or where.startswith(str(state)):
            found.append(f"process {entry.name}: {line or where}")
    mounts = Path("/proc/self/mounts").read_text().splitlines()
    return found + [line for line in mounts if str(state) in line]
