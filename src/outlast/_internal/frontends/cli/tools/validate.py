"""``outlast validate``: validates a cluster or drill file, and summarizes it."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from outlast._internal.base.config import load_any, split_overrides
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.wording import plural
from outlast._internal.drill.run.manual_drill import BY_HAND
from outlast._internal.experiments.drill_formats import format_of
from outlast._internal.frontends.cli.assess.file_choice import is_assessment_file
from outlast._internal.frontends.cli.differences import warn_of_differences
from outlast._internal.frontends.cli.options import (
    RunOptions,
    bin_option,
    collect,
    duration_option,
    fast_forward_option,
    image_option,
    json_option,
    profile_option,
    route_option,
    runtime_option,
    set_option,
)
from outlast._internal.frontends.cli.output import print_json, say
from outlast._internal.frontends.cli.tools.catalogue import ALERTS_DRILL
from outlast._internal.lab.clusters.spec_refusal import spec_refusal
from outlast._internal.postgres.datasets.load import check_dataset
from outlast._internal.postgres.own_data.check import check_data

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec, DrillSpec
    from outlast._internal.base.documents import JSON


@dataclass(frozen=True, slots=True)
class ValidateOptions(RunOptions):
    """The options of ``validate``: the ``drill`` options that affect validation. The seed is fixed."""

    seed: int = 0
    duration: str | None = None


@click.command()
@click.argument("file")
@collect(
    ValidateOptions,
    click.option(
        "--system", metavar="S", help="For a drill: the preset or cluster file to validate it against."
    ),
    profile_option,
    runtime_option,
    image_option,
    bin_option,
    route_option,
    duration_option,
    fast_forward_option,
    set_option,
    json_option,
)
def validate(file: str, options: ValidateOptions) -> None:
    """Validate a cluster file or a drill file, and print a summary. Nothing is started.

    A drill goes through the same validation that 'outlast drill' performs before it starts a lab.
    """
    if is_assessment_file(file):
        hint = f"to check it, run: outlast assess {shlex.quote(file)} --dry-run"
        raise ConfigError("this file describes an assessment", file=file, hint=hint)
    overrides = options.overrides(route=options.route, duration=options.duration)
    is_special = file in (ALERTS_DRILL, BY_HAND) or format_of(file)
    loaded = None if is_special else _loaded(file, overrides)
    if not isinstance(loaded, tuple):
        described, summary = _drill(file, options, overrides)
    else:
        if options.system is not None:
            raise ConfigError(
                "applies only to drills, but this file describes a cluster", file=file, key="--system"
            )
        for spec in loaded:
            check_dataset(spec)
            check_data(spec)
            if illegal := spec_refusal(spec):
                raise ConfigError(illegal, file=file)
        warn_of_differences(loaded)
        described = {
            "kind": "cluster",
            "clusters": [{"name": spec.name, "system": spec.system} for spec in loaded],
        }
        summary = "; ".join(
            f"cluster {spec.name}: {spec.system}, {plural(len(spec.nodes), 'node')}" for spec in loaded
        )
    if options.as_json:
        print_json({"file": file, "valid": True, **described})
    else:
        say(f"{file}: {summary}")


def _loaded(file: str, overrides: Sequence[str]) -> tuple[ClusterSpec, ...] | DrillSpec:
    try:
        return load_any(file, overrides)
    except ConfigError as error:
        # Imported here, because it loads all the importers, which is slow.
        from outlast._internal.assess.planning.hints import is_workable
        from outlast._internal.review.next_steps import with_next_steps

        raise with_next_steps(error, [file], is_workable, is_translating=False) from None


def _drill(file: str, options: ValidateOptions, overrides: Sequence[str]) -> tuple[dict[str, JSON], str]:
    """Validate ``file``, which is anything that ``outlast drill`` can run. Return a JSON description and a summary."""
    # Imported here, because validating a cluster file does not need the drill commands.
    from outlast._internal.frontends.cli.experiments import drill_options, drills

    name, duration_s = Path(file).stem, None
    if suffix := format_of(file):
        drill_options.read_foreign([file], suffix, drill_options.DrillOptions(**asdict(options)))
        summary = f"a valid {suffix} file"
    elif file == ALERTS_DRILL:
        spec = drill_options.alerts_cluster(options, split_overrides(overrides)[0])
        if illegal := spec_refusal(spec):
            raise ConfigError(illegal, file=options.system)
        summary = f"on cluster {spec.name}"
    else:
        drill = drills.plan(file, options, overrides)[0].drill
        name, duration_s = drill.name, drill.duration_s
        summary = f"{plural(len(drill.timeline), 'step')} in {duration_s:g} s"
    return {"kind": "drill", "name": name, "duration_s": duration_s}, f"drill {name}: {summary}"


COMMANDS: Final = (validate,)
