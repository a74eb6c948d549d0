"""Makes untrusted text, such as names and the messages of servers and programs, safe to print on a terminal."""

from __future__ import annotations

import unicodedata
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from rich.text import Text

_KEPT = "\n\t"


def literal(text: str) -> str:
    """Replace control characters, other than newlines and tabs, with visible escape sequences."""
    return "".join(
        char
        if char in _KEPT or unicodedata.category(char) not in ("Cc", "Cf")
        else char.encode("unicode_escape").decode()
        for char in text
    )


def literal_text(text: str, style: str = "") -> Text:
    """Return text to be printed by Rich literally: no markup has an effect, and control characters are shown."""
    from rich.text import Text  # imported late, because plain output does not need Rich

    return Text(literal(text), style=style)
