"""Finds the scripts that no service or hook can reach. What they lack is not a gap of the lab."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final

from outlast._internal.deployment.hosts import HostFile, Stack
from outlast._internal.deployment.stack.used_files import mark_unread_files

_MKDIR: Final = re.compile(rb"(?m)(?:^[ \t]*|(?<=; ))mkdir [\w ./@+-]+(?=;|$)")
"""Matches a command that only makes directories with literal names."""
_LONE_DASH: Final = re.compile(rb"(?<!\S)-+(?!\S)")
_SCRIPT_OR_NOTES: Final = re.compile(r".*\.(sh|py|md)")


def mark_unreachable_files(stack: Stack) -> None:
    """Mark the user's files that no service reads.

    ``mark_unread_files`` counts all files in a directory that another file may name. Two such mentions cannot run a
    script: a ``mkdir``, as in a container's start, and a dash in YAML, which counts as the file's own directory.
    """
    mark_unread_files(stack)
    hosts = [
        replace(host, files={path: _without_idle_mentions(path, file) for path, file in host.files.items()})
        for host in stack.hosts
    ]
    mark_unread_files(replace(stack, hosts=hosts))
    for host, copy in zip(stack.hosts, hosts, strict=True):
        for path, file in host.files.items():
            is_script = file.content.startswith(b"#!") or _SCRIPT_OR_NOTES.fullmatch(path)
            if is_script and not copy.files[path].is_read:
                host.files[path] = replace(file, is_read=False)


def _without_idle_mentions(path: str, file: HostFile) -> HostFile:
    if path.endswith((".yml", ".yaml")):
        return replace(file, content=_LONE_DASH.sub(b" ", file.content))
    if file.content.startswith(b"#!"):
        return replace(file, content=_MKDIR.sub(b":", file.content))
    return file
