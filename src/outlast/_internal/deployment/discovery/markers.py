"""Finds the words in configuration files that only mark a place for a value, such as ``<node ip>`` or ``HOST``."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.deployment.discovery.files import FoundFile
from outlast._internal.deployment.discovery.members import ClusterMember

BRACKETED: Final = re.compile(r"<[\w .-]+>|(?<![^\s=:'\"])\[[A-Za-z][\w-]{2,}\]")
"""Matches what the reader of a sample is meant to replace."""
_SUBSTITUTED: Final = re.compile(r"""[\s"';]s([/|#@,~!])(_*[A-Z][A-Z\d_]+)\1""")


def substituted_words(files: Iterable[FoundFile]) -> set[str]:
    """Return the words in capitals that the setup scripts among some files replace with sed."""
    return {word for file in files if file.kind == "setup" for _, word in _SUBSTITUTED.findall(file.code)}


def with_markers(members: Sequence[ClusterMember], files: Sequence[FoundFile]) -> list[ClusterMember]:
    """Return the members with their ``marker`` set."""
    substituted = sorted(substituted_words(files), key=lambda word: (-len(word), word))
    marked = []
    for member in members:
        words = [word for word in substituted if word in member.file.code]
        words += BRACKETED.findall(member.file.code if member.file.kind == "repmgr" else member.endpoint)
        markers = [word for word in words if word.lower().strip("[]") in member.hosts]
        # Pgpool-II's hosts are its backends, which its instances do share.
        is_open = bool(markers) and member.file.kind != "pgpool"
        marked.append(replace(member, marker=markers[0]) if is_open else member)
    return marked
