"""Detects unrendered template placeholders of Jinja, Go (Helm), ERB, Terraform and sed scripts."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.config.formats.base import UnrenderedError
from outlast._internal.base.config.formats.text import QUOTED, without_comment
from outlast._internal.base.errors import ConfigError

_PLACEHOLDER: Final = re.compile(
    r"\{\{[-+]? *+[\w.$(\"'/\[][^{}\n]{0,300}\}\}|\{%[-+]? *+[a-z]{2}.{0,300}?%\}|<%(?:=|-? ).{1,300}?%>"
    r"|%\{~? *+(?:if|else|endif|for|endfor)\b[^{}\n]{0,300}\}"
)
MARKED_NAME: Final = re.compile(r"(?<![\w%@])(%{1,3}|@{1,3})[A-Za-z_][\w.]{2,60}\1(?![\w%@])")
"""Matches ``%NAME%`` or ``@NAME@``. A password or a LIKE pattern can match too, so a match alone is not an error."""

ANY_PLACEHOLDER: Final = re.compile(
    r"\$\{[^}\n]*\}|\$\([^)\n]*\)|\$(?!user\b|libdir\b)\w+|\{\{[^}\n]*\}\}|\b__[A-Z]\w*__|`[^`\n]*`|<%.*%>"
    rf"|{MARKED_NAME.pattern}"
)
"""Matches template placeholders, and also shell variables, command substitutions and ``__NAME__``.

Use this broad pattern only for values that cannot legitimately contain such text.
"""

_RENDER: Final = "use the rendered file (from the server, or from helm template), or fill in the value"


def placeholder_in(value: object) -> str | None:
    """Return the first placeholder in a value, or None if it has none or is not text."""
    match = _PLACEHOLDER.search(value) if isinstance(value, str) else None
    return match[0] if match else None


def placeholder_on_line(text: str, line: int, *, quoted: bool = True) -> str | None:
    """Return the first template placeholder on a line, or None. This is used to explain why a line failed to parse.

    Args:
        line: The 1-based line number.
        quoted: Whether a placeholder inside quotes counts.
    """
    lines = text.split("\n")
    code = without_comment(lines[line - 1]) if 1 <= line <= len(lines) else ""
    found = _PLACEHOLDER.search(code) or MARKED_NAME.search(code)
    if found is None or quoted:
        return found[0] if found else None
    is_quoted = any(quote.start() < found.start() < quote.end() for quote in QUOTED.finditer(code))
    return None if is_quoted else found[0]


def first_statement(text: str) -> tuple[str, int] | None:
    """Return the first placeholder that begins a line, such as ``{% for … %}``, and its 1-based line."""
    for number, line in enumerate(text.split("\n"), start=1):
        if match := _PLACEHOLDER.match(line.lstrip()):
            return match[0], number
    return None


def unfilled(placeholder: str, *, file: str, line: int | None, key: str | None = None) -> ConfigError:
    """Return the error for an unrendered placeholder.

    The message shows the placeholder in full only if it is a plain variable. An expression is abbreviated, because
    it may contain a default password.
    """
    is_plain = re.fullmatch(r"[{<%=+ -]+[\w.$ ]{1,60}[}>% -]+", placeholder)
    shown = placeholder if is_plain else f"{placeholder[:2]} … {placeholder[-2:]}"
    if marked := MARKED_NAME.fullmatch(placeholder):
        shown = f"{marked[1]}…{marked[1]}"
    return UnrenderedError(
        f"{shown} is an unrendered template placeholder", file=file, line=line, key=key, hint=_RENDER
    )
