"""The option ``--accept-differences``, and warnings about where a lab differs from the user's imported files."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

import click

from outlast.cli.output import warn
from outlast.errors import ConfigError
from outlast.history._lab_differences import ACCEPT_OPTION, decisive_summary, described

if TYPE_CHECKING:
    from outlast.config import ClusterSpec

accept_option = click.option(
    ACCEPT_OPTION,
    is_flag=True,
    help="Let a run pass although its lab differs decisively from the imported files.",
)


def warn_of_differences(specs: Iterable[ClusterSpec]) -> None:
    """Warn of each way in which a lab differs from the user's configuration files, if it could change a verdict."""
    for line in described(dict.fromkeys(difference for spec in specs for difference in spec.differences)):
        warn(line)


def require_acceptance(*specs: ClusterSpec) -> None:
    """Warn of the differences between a lab and the user's files that could change a verdict.

    Raises ConfigError if there are any, unless the user gave ``--accept-differences``.

    No run can pass with such unaccepted differences. A command that compares passing and failing runs would
    therefore spend minutes for nothing.
    """
    warn_of_differences(specs)
    for spec in specs:
        if (summary := decisive_summary(spec.differences)) and not spec.accept_differences:
            raise ConfigError(
                f"no run could pass, because {summary}",
                hint=f"review the differences, and add {ACCEPT_OPTION} to test the lab as it is",
            )
