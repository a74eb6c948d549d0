"""Points out the .env files that could send the user's program to another database than the one under test."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.config.formats.env_syntax import env_entries

_VARIABLES: Final = ("DATABASE_URL", "JDBC_DATABASE_URL", "PGHOST", "PGHOSTADDR")
_TEMPLATE: Final = re.compile(r"example|sample|template|dist")


def env_file_warnings(drill: DrillSpec) -> list[str]:
    """Return a warning for each such file in the directory of the drill's program, if it has one."""
    for workload in drill.workloads():
        if workload.name == "command":
            return list(warnings_in(Path(str(workload.params.get("directory") or "."))))
    return []


def warnings_in(directory: Path) -> Iterator[str]:
    """Yield a warning for each such file in a directory. It omits the value, which may hold a password."""
    for path in (directory / ".env", *sorted(directory.glob(".env.*"))):
        if _TEMPLATE.search(path.name):
            continue
        entries = env_entries(_text_of(path), blank=r"[ \t]", key=r"\w+", separator="[=:]", in_single="[^']")
        for entry in entries:
            if entry.key in _VARIABLES and entry.rest:
                yield (
                    f"{path}:{entry.line} sets {entry.key}. If your program or its set-up lets that file override "
                    "the environment, it will not use the database under test. Let the environment take precedence"
                )
                break


def _text_of(path: Path) -> str:
    """Return a file's text, or "" if it is not a readable file. A password manager may put a pipe there."""
    try:
        return path.read_text(encoding="utf-8-sig", errors="replace") if path.is_file() else ""
    except OSError:
        return ""
