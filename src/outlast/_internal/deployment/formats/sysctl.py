"""Reads the kernel's settings as systemd applies them at boot. Source: sysctl.d(5)."""

from __future__ import annotations

from collections.abc import Iterable

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.settings import FileSetting


def kernel_settings(sources: Iterable[Source]) -> dict[str, FileSetting]:
    """Return the last value that the files give each setting, by its dotted name, such as ``vm.swappiness``."""
    settings = {}
    for source in sources:
        for number, line in enumerate(source.text.split("\n"), start=1):
            name, equals, value = line.partition("=")
            if equals and not line.lstrip().startswith(("#", ";")):
                key = name.strip().removeprefix("-").replace("/", ".")
                # The kernel reads the numbers that it expects, so a comment after them does no harm.
                settings[key] = FileSetting(
                    "sysctl", source.file, number, (key,), value.partition(" #")[0].strip()
                )
    return settings
