"""``outlast validate``: whether a cluster or drill file makes sense, and what it describes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import click

from outlast.cli.options import (
    RunOptions,
    bin_option,
    collect,
    duration_option,
    image_option,
    json_option,
    profile_option,
    route_option,
    runtime_option,
    set_option,
)
from outlast.cli.output import print_json, say
from outlast.clusters.spec_refusal import spec_refusal
from outlast.config import DrillSpec, load_any
from outlast.errors import ConfigError
from outlast.history.wording import plural
from outlast.plugins.postgres.datasets.load import check_dataset

if TYPE_CHECKING:
    from outlast.history.history import JSON


@dataclass(frozen=True, slots=True)
class ValidateOptions(RunOptions):
    """The options of ``drill`` that change the answer. No choice is drawn, so the seed does not matter."""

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
    set_option,
    json_option,
)
def validate(file: str, options: ValidateOptions) -> None:
    """Validate a cluster file or a drill file, and print a summary. Nothing is started.

    A drill goes through the same validation that 'outlast drill' performs before it starts a lab.
    """
    overrides = options.overrides(route=options.route, duration=options.duration)
    loaded = load_any(file, overrides)
    if isinstance(loaded, DrillSpec):
        from outlast.cli.experiments.drills import plan  # here: operating a cluster needs none of it

        plan(file, options, overrides)
        described: dict[str, JSON] = {"kind": "drill", "name": loaded.name, "duration_s": loaded.duration_s}
        summary = f"drill {loaded.name}: {plural(len(loaded.timeline), 'step')} in {loaded.duration_s:g} s"
    else:
        if options.system is not None:
            raise ConfigError(
                "applies only to drills, but this file describes a cluster", file=file, key="--system"
            )
        for spec in loaded:
            check_dataset(spec)
            if illegal := spec_refusal(spec):
                raise ConfigError(illegal, file=file)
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


COMMANDS: Final = (validate,)
