"""Lists each pgBackRest repository that is in a cloud, or on a host that the lab lacks.

``guest.pgbackrest`` puts a shared directory in its place whenever a command runs.
"""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.places.as_written.guest.pgbackrest import is_directory
from outlast._internal.places.as_written.production.pgbackrest import (
    host_named,
    stated_options,
    stated_repositories,
    uses_pgbackrest,
)

ACCESS_OPTION: Final = re.compile(
    r"(?i)(^\s*|--|PGBACKREST_)(repo\d*[-_](type|host|s3|gcs|azure|sftp|storage)[\w-]*|backup-host)\s*[= ]\s*\S+"
)
"""Matches an option that says where a repository is. The lab needs no route to that place."""
_STAND_IN: Final = "the lab uses a shared directory, so it tests no credentials and no access"


def note_remote_repositories(stack: Stack) -> None:
    """Record each repository that the lab replaces."""
    if not uses_pgbackrest(stack):
        return
    for host in stack.hosts:
        for number, repository in stated_repositories(stack, host).items():
            if is_directory(repository) or host_named(stack, repository.get("host", "")):
                continue
            if "host" in repository:
                place = f"on {repository['host']}, whose files are not given"
                _note(stack, host, f"repo{number}-host", place)
            else:
                _note(stack, host, f"repo{number}-type", f"in {repository['type']}")


def _note(stack: Stack, host: StackHost, name: str, place: str) -> None:
    option = next(option for option in stated_options(stack, host) if option.name == name)
    yours = f"pgBackRest's repository is {place}"
    stack.differ(option.file, yours, _STAND_IN, line=option.line, decisive=False)
