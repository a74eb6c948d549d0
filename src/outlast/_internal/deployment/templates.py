"""Finds the template from which a file in a directory of hosts was rendered."""

from __future__ import annotations

import contextlib
import json
import os
from pathlib import Path
from typing import Final

from outlast._internal.base.config.user_files import read_bounded
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.wording import sentence

TEMPLATES_FILE: Final = "rendered-from.json"
"""The name of the file, next to ``hosts``, that maps the relative path of each rendered file to its template."""
FOR_RENDERED_FILES: Final = (
    "The patch is for the files that Ansible rendered, so do not apply it to your project."
)
_BYTES_MAX: Final = 16 << 20


def is_rendered(file: str) -> bool:
    """Return whether a file, which need not exist, belongs to a directory of hosts that was rendered."""
    return any(os.path.isfile(directory / TEMPLATES_FILE) for directory in Path(file).absolute().parents)  # noqa: PTH113


def template_of(file: str) -> str:
    """Return the template or the task from which a file was rendered, or ""."""
    path = Path(file).absolute()
    for directory in path.parents:
        with contextlib.suppress(OSError, ValueError, AttributeError, ConfigError):
            if (directory / TEMPLATES_FILE).is_file():
                templates = json.loads(read_bounded(directory / TEMPLATES_FILE, _BYTES_MAX))
                return str(templates.get(str(path.relative_to(directory)), ""))
    return ""


def naming_template(text: str, file: str) -> str:
    """Return a sentence about a file, followed by one that names the file's template if it has one."""
    template = template_of(file)
    return f"{sentence(text)} The file is rendered from {template}.".lstrip(". ") if template else text
