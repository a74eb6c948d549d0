"""Formats help text so that lines break only between words."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import click


class WholeWords(click.HelpFormatter):
    """A help formatter that never breaks a name such as ``primary-power-off`` at a hyphen."""

    _HYPHEN: Final = "\N{NON-BREAKING HYPHEN}"

    def write_usage(self, prog: str, args: str = "", prefix: str | None = None) -> None:
        super().write_usage(prog, args.replace("-", self._HYPHEN), prefix)

    def write_text(self, text: str) -> None:
        super().write_text(text.replace("-", self._HYPHEN))

    def write_dl(self, rows: Iterable[tuple[str, str]], col_max: int = 30, col_spacing: int = 2) -> None:
        whole = [(term, meaning.replace("-", self._HYPHEN)) for term, meaning in rows]
        super().write_dl(whole, col_max, col_spacing)

    def getvalue(self) -> str:
        """Return the help text, with the ordinary hyphens restored."""
        return super().getvalue().replace(self._HYPHEN, "-")


class HelpContext(click.Context):
    """A click context that formats help with ``WholeWords``."""

    formatter_class = WholeWords
