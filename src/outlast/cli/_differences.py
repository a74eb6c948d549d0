"""``--accept-differences``, and what commands print about an imported cluster before they start."""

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
    """Print each decisive difference as a warning."""
    for line in described(dict.fromkeys(difference for spec in specs for difference in spec.differences)):
        warn(line)


def require_acceptance(*specs: ClusterSpec) -> None:
    """Print the decisive differences, and raise ConfigError unless the user accepts them.

    Otherwise, a command that compares passing with failing runs would work for minutes, although no run could pass.
    """
    warn_of_differences(specs)
    for spec in specs:
        if (summary := decisive_summary(spec.differences)) and not spec.accept_differences:
            raise ConfigError(
                f"no run could pass, because {summary}",
                hint=f"review the differences, and add {ACCEPT_OPTION} to test the lab as it is",
            )
