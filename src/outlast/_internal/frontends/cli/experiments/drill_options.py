"""The options of ``outlast drill``.

This module also uses the options to load other tools' test files, such as ``.pgaf``, and the ``alerts`` cluster.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click
from click.core import ParameterSource

from outlast._internal.base.config import ClusterSpec, load_cluster, split_overrides
from outlast._internal.base.errors import ConfigError
from outlast._internal.experiments.drill_formats import DRILL_FORMATS, ForeignDrill, format_of
from outlast._internal.frontends.cli.options import RunOptions
from outlast._internal.frontends.cli.output import warn


@dataclass(frozen=True, slots=True)
class DrillOptions(RunOptions):
    """The options of ``drill``.

    Attributes:
        duration: The length of the workload, as the user wrote it.
        rules_file: The user's Prometheus rule file, for the alerts drill.
    """

    duration: str | None = None
    rules_file: str | None = None
    dry_run: bool = False
    tap: bool = False
    setup: tuple[str, ...] = ()
    html_file: str | None = None
    http: tuple[str, ...] = ()

    @property
    def is_for_people(self) -> bool:
        """Whether stdout gets human-readable output instead of JSON or TAP."""
        return not (self.as_json or self.tap)


def read_foreign(names: Sequence[str], suffix: str, options: DrillOptions) -> list[ForeignDrill]:
    if any(format_of(name) != suffix for name in names):
        raise ConfigError(
            f"{suffix} files cannot be combined with other drills", hint="run them in a separate command"
        )
    programs = tuple(text for text in options.sets if text.startswith(("bin.", "version=")))
    if replace(options, tap=False, as_json=False, junit_file=None) != DrillOptions(
        options.seed, sets=programs
    ):
        hint = "the only supported options for this file type are --bin, --set version=N, --tap, --json and --junit"
        raise ConfigError(
            f"cannot apply these options, because a {suffix} file describes its own cluster", hint=hint
        )
    return [DRILL_FORMATS[suffix](Path(name), programs) for name in names]


def check_alerts_options(options: DrillOptions) -> None:
    """Raise ConfigError for a drill setting on the command line. Warn about one in the user's defaults."""
    _, for_drill = split_overrides(options.sets)
    refused = {"duration": "--duration", "route": "--route"}
    if for_drill:
        refused["sets"] = f"--set {for_drill[0].partition('=')[0]}"
    _check_unused(refused, "the alerts drill, which has a fixed workload and timeline")


def check_dry_run_options() -> None:
    """Raise ConfigError for ``--junit`` or ``--alerts`` on the command line. Warn about them in the user's defaults."""
    _check_unused({"junit_file": "--junit", "rules_file": "--alerts"}, "--dry-run")


def _check_unused(options: Mapping[str, str], conflict: str) -> None:
    """Refuse or warn about ``options``, which maps the names of parameters to their flags."""
    for name, option in options.items():
        source = click.get_current_context().get_parameter_source(name)
        if source is ParameterSource.COMMANDLINE:
            raise ConfigError(f"cannot be used with {conflict}", key=option, hint="remove this option")
        if source in (ParameterSource.ENVIRONMENT, ParameterSource.DEFAULT_MAP):
            origin = "the environment" if source is ParameterSource.ENVIRONMENT else "the configuration file"
            warn(f"ignoring {option} from {origin}: it does not apply to {conflict}")


def alerts_cluster(options: RunOptions, overrides: Sequence[str]) -> ClusterSpec:
    # Imported here, because it builds every dashboard, and other drills need none.
    from outlast._internal.monitoring.services import with_monitoring

    return with_monitoring(load_cluster(options.system or "patroni-3dcs", overrides))
