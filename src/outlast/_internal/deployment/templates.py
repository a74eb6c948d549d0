"""Finds the template from which a file in a directory of hosts was rendered."""

from __future__ import annotations

import contextlib
import json
from pathlib import Path
from typing import Final

from outlast._internal.base.config.user_files import read_bounded
from outlast._internal.base.errors import ConfigError

TEMPLATES_FILE: Final = "rendered-from.json"
"""The name of the file, next to ``hosts``, that maps the relative path of each rendered file to its template."""
_BYTES_MAX: Final = 16 << 20


def template_of(file: str) -> str:
    """Return the template or the task from which a file was rendered, or ""."""
    path = Path(file).absolute()
    for directory in path.parents:
        with contextlib.suppress(OSError, ValueError, AttributeError, ConfigError):
            if (directory / TEMPLATES_FILE).is_file():
                templates = json.loads(read_bounded(directory / TEMPLATES_FILE, _BYTES_MAX))
                return str(templates.get(str(path.relative_to(directory)), ""))
    return ""
