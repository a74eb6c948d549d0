"""Formats help text: lines break only between words, and a long list of options is grouped."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import click


class WholeWords(click.HelpFormatter):
    """A help formatter that never breaks a name such as ``primary-power-off`` at a hyphen."""

    _HYPHEN: Final = "\N{NON-BREAKING HYPHEN}"

    def write_usage(self, prog: str, args: str = "", prefix: str | None = None) -> None:
        super().write_usage(prog, args.replace("-", self._HYPHEN), prefix)

    def write_text(self, text: str) -> None:
        """Write a paragraph. A docstring's double backticks become quotes, as in Outlast's messages."""
        super().write_text(text.replace("``", "'").replace("-", self._HYPHEN))

    def write_dl(self, rows: Iterable[tuple[str, str]], col_max: int = 30, col_spacing: int = 2) -> None:
        whole = [(term, meaning.replace("-", self._HYPHEN)) for term, meaning in rows]
        super().write_dl(whole, col_max, col_spacing)

    def getvalue(self) -> str:
        """Return the help text, with the ordinary hyphens restored."""
        return super().getvalue().replace(self._HYPHEN, "-")


class HelpContext(click.Context):
    """A click context that formats help with ``WholeWords``."""

    formatter_class = WholeWords


def write_option_groups(
    context: click.Context, formatter: click.HelpFormatter, groups: Mapping[str, Sequence[str]]
) -> None:
    """Write a command's options under headings. Those that no group names come last.

    Args:
        groups: The first flag of each option, by heading.
    """
    rows: dict[str, tuple[str, str]] = {}
    for param in context.command.get_params(context):
        if isinstance(param, click.Option) and (row := param.get_help_record(context)):
            rows[param.opts[0]] = row
    for heading, flags in groups.items():
        with formatter.section(heading):
            formatter.write_dl([rows.pop(flag) for flag in flags])
    with formatter.section("Other options"):
        formatter.write_dl(list(rows.values()))
