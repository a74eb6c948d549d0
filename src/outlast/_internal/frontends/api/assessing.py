"""``outlast.assess``: the assessment of a cluster, for a Python program or a test."""

from __future__ import annotations

import json
import logging
import secrets
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final, Literal, overload

from outlast._internal.assess.assessor import AssessmentRequest, Assessor, with_programs
from outlast._internal.assess.local_labs import local_labs
from outlast._internal.assess.objectives import read_objectives
from outlast._internal.assess.report.headline import early_verdict
from outlast._internal.assess.selection import FailureSelection, failure_names
from outlast._internal.assess.sources.assessed import read_assessed
from outlast._internal.assess.sources.own_files import review_for_lab
from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import redacted_command
from outlast._internal.base.units import parse_duration_s
from outlast._internal.frontends.api.loop_thread import LoopThread
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.history.assessment_plan import AssessmentPlan
from outlast._internal.translate.evidence import ImportOptions

_LOG: Final = logging.getLogger("outlast.assess")


@overload
def assess(
    *sources: str | Path,
    rto: str | float | None = None,
    rpo: str | int | None = None,
    budget: str | float = "10m",
    simulate: bool = True,
    seed: int | None = None,
    translate: bool = False,
    only: str | Sequence[str] | None = None,
    accept: str | Sequence[str] | None = None,
    dry_run: Literal[True],
    **settings: object,
) -> AssessmentPlan: ...


@overload
def assess(
    *sources: str | Path,
    rto: str | float | None = None,
    rpo: str | int | None = None,
    budget: str | float = "10m",
    simulate: bool = True,
    seed: int | None = None,
    translate: bool = False,
    only: str | Sequence[str] | None = None,
    accept: str | Sequence[str] | None = None,
    dry_run: Literal[False] = False,
    **settings: object,
) -> Assessment: ...


def assess(
    *sources: str | Path,
    rto: str | float | None = None,
    rpo: str | int | None = None,
    budget: str | float = "10m",
    simulate: bool = True,
    seed: int | None = None,
    translate: bool = False,
    only: str | Sequence[str] | None = None,
    accept: str | Sequence[str] | None = None,
    dry_run: bool = False,
    **settings: object,
) -> Assessment | AssessmentPlan:
    """Find a cluster's weaknesses, reproduce them in labs, and verify a fix, as ``outlast assess`` does.

    Ctrl-C removes the labs and stores the findings so far, which ``outlast report`` shows. Progress is logged at
    the level INFO to the logger ``outlast.assess``.

    Args:
        sources: Your configuration files, a cluster file, a preset, or an attached cluster.
        rto: The longest outage that you accept, such as ``"30s"``. The default is derived from the cluster's
            timeouts.
        rpo: The data loss that you accept: a number of writes, or a time such as ``"5s"``. By default, no loss.
        budget: The maximum time to spend.
        simulate: Whether to search a simulation of the cluster for further drills to run.
        seed: A seed that repeats the random choices of an earlier assessment.
        translate: Import the settings from your files into a lab that Outlast configures itself, instead of running
            the files as written.
        only: The names of the only failures to test. If any failure is left out, ``verdict`` cannot be ``pass``;
            read ``selected_verdict`` for the result of the selected failures.
        accept: The names of failures that do not fail the assessment. ``"NAME:downtime"`` accepts only that
            failure's downtime, and no data loss or split brain.
        dry_run: Start nothing, and return a plan that lists what would be tested (``failures``) and what would not
            (``not_tested``).
        settings: Cluster settings to override, such as ``nodes=3`` or ``sync="on"``.

    Raises:
        ConfigError: A source or an argument is invalid, or the budget is too short for any failure.
        UnavailableError: The cluster cannot be run on this machine.
    """
    started_ns = now_ns()
    if not sources:
        raise ConfigError("specify the cluster to assess", hint='for example: assess("patroni.yml")')
    names = [str(source) for source in sources]
    objectives = read_objectives(None if rto is None else _seconds(rto, "rto"), rpo)
    budget_s = _seconds(budget, "budget")
    chosen_seed = _seed(seed)
    selection = FailureSelection(only=failure_names(only, "only"), accepted=failure_names(accept, "accept"))
    texts = [f"{key}={json.dumps(value, default=str)}" for key, value in settings.items()]
    options = {"--rto": rto, "--rpo": rpo, "--budget": budget, "--seed": chosen_seed}
    words = _arguments(options, selection, texts, {"--no-simulate": not simulate, "--translate": translate})

    async def run() -> Assessment | AssessmentPlan:
        subject = await read_assessed(names, ImportOptions(settings=tuple(texts)), translate=translate)
        request = AssessmentRequest(
            spec=subject.spec,
            seed=chosen_seed,
            replay=redacted_command(["outlast", "assess", *names, *words]),
            objectives=objectives,
            budget_s=budget_s,
            simulate=simulate,
            sources=subject.sources,
            warnings=subject.warnings,
            changes=subject.changes,
            started_ns=started_ns,
            review=review.items if (review := review_for_lab(names, rto_s=objectives.rto_s)) else None,
            selection=selection,
            on_verdict=lambda assessment: _LOG.info(early_verdict(assessment)),
        )
        return Assessor(request, _LOG.info).plan() if dry_run else await _in_local_labs(request)

    with closing(LoopThread()) as loop:
        return loop.run(run())


def _arguments(
    options: Mapping[str, object],
    selection: FailureSelection,
    settings: Sequence[str],
    flags: Mapping[str, bool],
) -> list[str]:
    """Return the options of the command that repeats the assessment."""
    chosen = {"--only": ",".join(selection.only) or None, "--accept": ",".join(selection.accepted) or None}
    pairs = [*options.items(), *chosen.items(), *(("--set", setting) for setting in settings)]
    words = [word for name, value in pairs if value is not None for word in (name, str(value))]
    return words + [flag for flag, is_set in flags.items() if is_set]


async def _in_local_labs(request: AssessmentRequest) -> Assessment:
    request = await with_programs(request, _LOG.info)
    async with local_labs(request.spec, None) as executor_for:
        assessor = Assessor(request, _LOG.info)
        store = new_run_folder("assess")
        labs = executor_for(store / "runs")
        return await assessor.run(store, labs, labs)


def _seed(stated: int | None) -> int:
    if stated is None:
        return secrets.randbits(31)
    if type(stated) is not int or not 0 <= stated <= 2**62:
        raise ConfigError(f"must be a whole number from 0 to 2**62, got {stated!r}", key="seed")
    return stated


def _seconds(duration: str | float, key: str) -> float:
    try:
        seconds = parse_duration_s(duration)
    except ValueError as error:
        raise ConfigError(str(error), key=key) from error
    if seconds <= 0:
        raise ConfigError("must be greater than zero", key=key)
    return seconds
