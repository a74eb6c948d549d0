"""Applies a host's sysctl files to its network namespace. The other settings are this machine's, and stay."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Final

from outlast._internal.deployment.formats import sysctl

_LAB_SETTINGS: Final = {"net.ipv4.ip_unprivileged_port_start": "0", "net.ipv4.ping_group_range": "0 0"}


def read_network_settings(root: Path) -> dict[str, str]:
    """Return the values in the files of the host whose root directory is ``root``, by name."""
    found = [root / sysctl.MAIN_FILE[1:]]
    for directory in sysctl.DIRECTORIES:
        found += (root / directory[1:]).glob("*")
    files = {f"/{file.relative_to(root)}": file for file in found if file.is_file() and not file.is_symlink()}
    values = dict(_LAB_SETTINGS)
    for path in sysctl.boot_order(files):
        for _, name, value in sysctl.assignments(files[path].read_text(errors="replace")):
            if name.startswith(("net.ipv4.", "net.ipv6.")):
                values[name] = value
    return values


def apply_settings(values: dict[str, str], proc_sys: Path) -> None:
    """Write the values below ``proc_sys``."""
    # A setting's own name beats a pattern, wherever that stands.
    for name in sorted(values, key=lambda name: "*" not in name):
        _write(proc_sys, sysctl.proc_path(name), values[name])


def _write(proc_sys: Path, pattern: str, value: str) -> None:
    if ".." in pattern or "**" in pattern:
        return
    for file in proc_sys.glob(pattern):
        with contextlib.suppress(OSError):  # the kernel may refuse the value, or the setting in a namespace
            file.write_text(value)
