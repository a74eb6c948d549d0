"""Builds the error for a file that does not parse, with a hint about the likely cause."""

from __future__ import annotations

import re

from outlast._internal.base.config.formats.base import ReadError
from outlast._internal.base.config.formats.templates import placeholder_on_line, unfilled
from outlast._internal.base.config.formats.text import QUOTED, without_comment
from outlast._internal.base.errors import ConfigError

NO_BREAK_SPACE = "the line has a no-break space (U+00A0), which only looks like a space"
_SLIPS = (
    (r"^```", "remove the Markdown code fences (```)"),
    (r"[\u201c\u201d]", 'use straight quotes (") instead of curly ones'),
    (r"^\s*+(//|/\*)", "JSON does not allow comments; in YAML and TOML, comments start with #"),
    (r'["\d\]}el],\s*+[}\]]', "remove the comma before the closing bracket"),
    (r"^ *+\t[\w-]", "indent with spaces, not tabs"),
)
"""(pattern, hint) pairs that explain common syntax errors, such as those from pasting text or mixing formats."""


def syntax_error(error: ReadError, text: str, file: str) -> ConfigError:
    """Return the error for text that does not parse.

    If a template placeholder caused the failure, the error reports the placeholder. The parser may stop one line
    after the placeholder, so the line before the error is searched too.
    """
    for line in (error.line, error.line - 1) if error.line else ():
        if placeholder := placeholder_on_line(text, line, quoted=False):
            return unfilled(placeholder, file=file, line=line)
    lines = text.split("\n")
    for line in (error.line - 1, error.line) if error.line else ():
        if 0 < line <= len(lines) and "\u00a0" in QUOTED.sub("", without_comment(lines[line - 1])):
            return ConfigError(
                NO_BREAK_SPACE, file=file, line=line, hint="replace the no-break space with a plain one"
            )
    before = "\n".join(lines[max(error.line - 2, 0) : error.line]) if error.line else ""
    hint = next((fix for slip, fix in _SLIPS if re.search(slip, before, re.MULTILINE)), None)
    return ConfigError(error.message, file=file, line=error.line, hint=error.hint or hint)
