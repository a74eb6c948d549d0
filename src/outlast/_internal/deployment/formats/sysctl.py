"""Reads the kernel's settings as systemd applies them at boot. Source: sysctl.d(5)."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterator
from typing import Final

MAIN_FILE: Final = "/etc/sysctl.conf"
DIRECTORIES: Final = ("/etc/sysctl.d", "/usr/local/lib/sysctl.d", "/usr/lib/sysctl.d", "/lib/sysctl.d")
"""A file hides those of the same name in the later directories."""
_LINK_TO_MAIN_FILE: Final = "99-sysctl.conf"
_SWAPPED_SEPARATORS: Final = str.maketrans("./", "/.")


def boot_order(paths: Collection[str]) -> list[str]:
    """Return the files among ``paths`` that are applied at boot. A later one overrides an earlier one."""
    by_name = {}
    for directory in reversed(DIRECTORIES):
        for path in paths:
            parent, name = posixpath.split(path)
            if parent == directory and name.endswith(".conf") and not name.startswith("."):
                by_name[name] = path
    # systemd reads the main file only through the distribution's link.
    if MAIN_FILE in paths and f"{DIRECTORIES[0]}/{_LINK_TO_MAIN_FILE}" not in paths:
        by_name[_LINK_TO_MAIN_FILE] = MAIN_FILE
    return [by_name[name] for name in sorted(by_name)]


def assignments(text: str) -> Iterator[tuple[int, str, str]]:
    """Yield the line, the dotted name and the value of each setting. A name may be a pattern."""
    for number, line in enumerate(text.split("\n"), start=1):
        name, equals, value = line.partition("=")
        if equals and not line.lstrip().startswith(("#", ";")):
            name = name.strip().removeprefix("-").lstrip("/")
            if re.match(r"[^.]*/", name):
                name = name.translate(_SWAPPED_SEPARATORS)
            # The kernel reads the numbers that it expects, so a comment after them does no harm.
            yield number, name, re.split(r"\s#", value)[0].strip()


def proc_path(name: str) -> str:
    """Return the path of a setting below /proc/sys."""
    return name.translate(_SWAPPED_SEPARATORS)
