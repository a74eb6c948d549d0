"""Notices a Dockerfile that installs a release which reads the same files differently than the lab's own."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.hosts import VERSIONS_FILE
from outlast._internal.deployment.loose.site import LooseSite
from outlast._internal.deployment.patroni_releases import DYNAMIC_SETTINGS, NODE_SETTINGS
from outlast._internal.deployment.stack.version_listing import is_version_listing

_UNLIKE_THE_LABS: Final = {
    "patroni": re.compile(r"""\bpatroni(?:\[[^\]]*\])?["']? *[=~]= *([1-4]\.[\d.]*\d)"""),
    "etcd": re.compile(r"\betcd[\w./-]*[/=-]v?(3\.(?:[6-9]|\d\d)[\d.]*\d)"),
}
"""The lab has Patroni 5, and an etcd before 3.6."""
_CHANGED_IN_5: Final = (
    "synchronous_mode_strict",
    *(each.key.rpartition(".")[2] for each in (*DYNAMIC_SETTINGS, *NODE_SETTINGS) if each.since == "5.0"),
)
_USES_PATRONI_5: Final = re.compile(
    rf"""(?i)\b(patroni_)?({"|".join(_CHANGED_IN_5)})["']?[ \t]*[:=](?![ \t"']*(false|off|no|0)\b)"""
)
"""Matches the settings that Patroni 4 treats differently. It reads all others as Patroni 5 does."""


def note_pinned_releases(site: LooseSite, container: Container, host: str) -> None:
    """Prevent a pass until ``versions.txt`` states such a release. The lab and the review then follow it."""
    listings = "\n".join(loose.code for loose in site.files if is_version_listing(loose.file))
    runs = container.stage.runs if container.stage else ()
    for program, pin in _UNLIKE_THE_LABS.items():
        listed = re.findall(rf"(?m)^\S+\s+{program}:\D*([\d.]*\d)", listings)
        for run in runs:
            release = pin.search(run.text)
            if not release or (program == "patroni" and _is_like_the_labs(release[1], site)):
                continue
            if not any(f"{own}.".startswith(f"{release[1]}.") for own in listed):
                site.stack.differ(
                    run.file,
                    f"the image installs {program} {release[1]}",
                    f"the lab runs its own; add lines such as '{host} {program}: {release[1]}' to {VERSIONS_FILE}",
                    line=run.text.count("\n", 0, release.start()) + 1,
                )


def _is_like_the_labs(patroni: str, site: LooseSite) -> bool:
    return patroni.startswith("4.") and not any(_USES_PATRONI_5.search(loose.code) for loose in site.files)
