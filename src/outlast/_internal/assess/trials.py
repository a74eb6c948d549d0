"""Runs one trial at its place, and records and reports the outcome."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from dataclasses import replace

from outlast._internal.assess.cases import (
    Trial,
)
from outlast._internal.assess.outcome import RunOutcome, outcome_of
from outlast._internal.assess.place import (
    PlacedRun,
)
from outlast._internal.assess.program import program_outcome
from outlast._internal.assess.status import label_of
from outlast._internal.assess.tour_outcome import needs_detour, with_detour, with_duties
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.results.history.assessment import (
    FindingKind,
)


async def run_trial(trial: Trial, first_seed: int, report: Callable[[str], None]) -> RunOutcome:
    """Run a trial whose drill file has been written, once more. Raises PlaceUnusableError."""
    label, seed = label_of(trial), first_seed + len(trial.outcomes)
    if not trial.outcomes:
        report(f"running: {label}")
    elif trial.outcomes[-1].gap and not trial.outcomes[-1].found:
        report(f"running again after an inconclusive run: {label}")
    else:
        report(f"running again to confirm the result: {label}")
    try:
        outcome = await _outcome(trial, seed, report)
    except (UnavailableError, ConfigError) as error:
        # The executor or a file has become unavailable. Keep the findings so far.
        outcome = RunOutcome(seed=seed, gap=error.message, is_refused=True)
    finally:
        trial.is_running = False
    trial.outcomes.append(outcome)
    if outcome.found:
        summaries = "; ".join(sighting.summary for sighting in outcome.found.values())
        report(f"found: {label}: {summaries}")
    elif outcome.is_cluster_error:
        report(f"no verdict: {label}: {outcome.error}")
    else:
        report(f"no verdict: {label}: {outcome.gap}" if outcome.gap else f"passed: {label}")
    return outcome


async def _outcome(trial: Trial, seed: int, report: Callable[[str], None]) -> RunOutcome:
    """Run a trial (one drill on one configuration), and return the outcome.

    Only the trial's first run may reuse the lab of another drill. A run in a reused lab is repeated in a new
    lab if the run is inconclusive or has an unexpected finding.

    A reused lab has passed a health check before the run. A finding from that lab therefore counts, even if the
    new lab does not reproduce the finding.
    """
    experiment, place = trial.experiment, trial.experiment.place
    run = PlacedRun(
        failure=experiment.failure,
        drill=experiment.drill,
        spec=experiment.spec,
        settings=trial.settings,
        model_s=experiment.model_s,
        seed=seed,
        folder=place.store / "runs" / secrets.token_hex(4),
        file=trial.file,
        may_reuse_lab=not trial.outcomes and not trial.suspected,
        is_cpu_bound=experiment.is_cpu_bound,
    )
    end = await place.run(run)
    if experiment.program:
        return program_outcome(end, experiment, seed)
    outcome = _read(end, trial, seed)
    unexpected = set(outcome.found)
    if experiment.failure.unavoidable:
        unexpected -= {FindingKind.NO_FAILOVER, FindingKind.SLOW_RECOVERY}
    if not end.on_reused_lab or not (unexpected or outcome.gap):
        return await _with_detours(outcome, trial, run, report)
    if outcome.found or outcome.has_other_failure:
        trial.outcomes.append(outcome)
    doubt = "found a problem" if unexpected else "was inconclusive"
    report(f"running again in a new lab, because the run in a reused lab {doubt}: {label_of(trial)}")
    outcome = _read(await place.run(replace(run, may_reuse_lab=False)), trial, seed)
    return await _with_detours(outcome, trial, run, report)


def _read(end: RunEnd, trial: Trial, seed: int) -> RunOutcome:
    outcome = outcome_of(end, trial.experiment, seed, trial.suspected)
    return with_duties(outcome, end.document, trial.experiment)


async def _with_detours(
    outcome: RunOutcome, trial: Trial, run: PlacedRun, report: Callable[[str], None]
) -> RunOutcome:
    """If a step of the tour failed before its takeover, try that takeover from another primary, in a new lab."""
    experiment, tour = trial.experiment, run.drill.tour
    for primary in experiment.failure.detours:
        if tour and needs_detour(outcome, experiment):
            report(f"running again with the loss of {primary}, to get past a failure: {label_of(trial)}")
            drill = replace(run.drill, tour=replace(tour, primary=primary))
            detour = replace(
                run, drill=drill, folder=run.folder.with_name(secrets.token_hex(4)), may_reuse_lab=False
            )
            outcome = with_detour(outcome, _read(await experiment.place.run(detour), trial, run.seed))
    return outcome
