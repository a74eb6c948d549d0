"""``--resume`` in labs: chooses the assessment to resume, and refuses if its runs tested something else."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.resuming.inputs import AssessedInputs, find_assessments
from outlast._internal.assess.resuming.project import find_change
from outlast._internal.base.errors import ConfigError
from outlast._internal.results.history.assessment_store import is_in_use

_START_AGAIN: Final = "omit --resume to start again, or use --last-failed to repeat only what failed"


def choose_resumed(arguments: AssessArguments, now: AssessedInputs) -> tuple[Path, AssessedInputs]:
    """Return the directory and the inputs of the last assessment of the same inputs. Raises ConfigError."""
    changes = []
    assessments = list(find_assessments(arguments).items())
    # An error is about the first, and the user most likely means one with the same selection.
    assessments.sort(key=lambda item: set(item[1].only) != set(now.only))
    for store, stored in assessments:
        earlier = _add_outputs(stored, now)
        if change := _describe_change(earlier, now, compares_seed=arguments.is_seed_stated):
            changes.append(f"{change} since the assessment {store.name}")
            continue
        if is_in_use(store):
            raise ConfigError(
                f"{store.name} is still running", key="--resume", hint="wait for it, or interrupt it"
            )
        return store, earlier
    if changes:
        raise ConfigError(changes[0], key="--resume", hint=_START_AGAIN)
    raise ConfigError(
        "found no earlier assessment of this cluster or program",
        key="--resume",
        hint="omit --resume to start a new assessment",
    )


def _add_outputs(earlier: AssessedInputs, now: AssessedInputs) -> AssessedInputs:
    """Return the earlier inputs, for which the files that this command writes do not count as changes either."""
    if earlier.project is None or now.project is None:
        return earlier
    outputs = dict.fromkeys((*earlier.project.outputs, *now.project.outputs))
    return replace(earlier, project=replace(earlier.project, outputs=tuple(outputs)))


def _describe_change(earlier: AssessedInputs, now: AssessedInputs, *, compares_seed: bool) -> str | None:
    for program, version in now.versions.items():
        if earlier.versions.get(program) != version:
            return f"{program} has changed from {earlier.versions.get(program, 'an unknown version')} to {version}"
    if set(earlier.only) != set(now.only):
        return "--only has changed"
    for option, value in now.options.items():
        if earlier.options.get(option) != value:
            return f"{option} has changed"
    if compares_seed and earlier.seed != now.seed:
        return "--seed has changed"
    if earlier.project and (path := find_change(earlier.project, earlier.started_ns)):
        return f"{path} has changed"
    if earlier.digest != now.digest:
        return "the files or the settings have changed"
    return None
