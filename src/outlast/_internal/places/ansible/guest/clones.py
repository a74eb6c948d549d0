"""Gives a standby the files that a clone would bring from the primary's data directory."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import Final

from .files import HostFiles
from .journal import HOSTS, WORK

_CLONE: Final = re.compile(r"(?m)^[^#\n]*(\bstandby\s+clone\b|\bpg_basebackup\s).*")


def follow_clone(command: str, files: HostFiles) -> None:
    """Copy the data directory of the host that a command clones. Any other command has no effect."""
    for clone in _CLONE.finditer(command.replace("\\\n", " ")):
        if "--dry-run" in clone[0]:
            continue
        words = set(re.findall(r"[\w./-]+", clone[0]))
        for source in _named_hosts(words) - {files.host}:
            for config in sorted((HOSTS / source).rglob("postgresql.conf")):
                directory = f"/{config.parent.relative_to(HOSTS / source)}"
                is_target = "clone" in clone[1] or not words.isdisjoint((directory, f"{directory}/"))
                if is_target and not directory.startswith(("/etc/", "/tmp", "/usr/lib/")):
                    for file in filter(Path.is_file, sorted(config.parent.rglob("*"))):
                        path = f"{directory}/{file.relative_to(config.parent)}"
                        files.put(path, file.read_bytes(), str(file))
                        shutil.copymode(file, files.locate(path))
    files.record_versions()


def _named_hosts(words: set[str]) -> set[str]:
    """Return the inventory's names of the hosts whose name or address is among the words."""
    events = map(json.loads, (WORK / "journal").read_text().splitlines())
    return {
        event["host"]
        for event in events
        if event["kind"] == "host"
        and not words.isdisjoint((event["path"], *event["names"], event["names"][0].partition(".")[0]))
    }
