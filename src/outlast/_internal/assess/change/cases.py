"""Decides which findings of a rehearsal count against the change."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NoReturn

from outlast._internal.assess.cases import CaseContext, FailureCase
from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.outcome import DATA_KINDS, RunOutcome, SyncLoss
from outlast._internal.assess.plan import RunnablePlan
from outlast._internal.assess.trials import Settings, Trial, TrialIndex
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.wording import joined, plural
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.postgres.servers.commits import durability
from outlast._internal.results.history.assessment import DOWNTIME_KINDS, FindingKind

_UNDECIDED: Final = "No run has shown whether the earlier files do the same."


class ChangeCase(FailureCase):
    """The runs of one drill of a rehearsal.

    Args:
        settings: The fix whose steps it runs, if any.
        fixed: The cluster with that fix.
    """

    _stops_halfway = False
    """Whether the drill leaves steps undone, so that an edit of the change may still await its reload."""

    def __init__(
        self,
        experiment: Experiment,
        plan: RunnablePlan,
        trials: TrialIndex,
        settings: Settings | None = None,
        fixed: ClusterSpec | None = None,
    ) -> None:
        context = CaseContext(trials, settings=settings or {})
        super().__init__(experiment, plan.request.objectives, _refuse_fix, None, plan.selection, context)
        self._assessed = fixed or plan.spec

    def excuse_for(self, kind: FindingKind, runs: Sequence[RunOutcome]) -> str:
        if not self.is_intended(kind, runs):
            return ""
        standbys = _sync_standbys(self._assessed)
        if not standbys:
            return "The new files turn synchronous replication off, so a failover can then lose committed writes."
        losses = filter(None, (run.found[kind].sync_loss for run in runs))
        wishes = sorted({f"{name} = {value}" for loss in losses for name, value in loss.settings})
        if standbys < _sync_standbys(self.experiment.spec):
            wishes.insert(0, f"only {plural(standbys, 'synchronous standby')}")
        return f"The new files ask for {joined(wishes or ['a weaker setting'])}, so commits are less safe than before."

    def is_intended(self, kind: FindingKind, runs: Sequence[RunOutcome]) -> bool:
        """Return whether a finding only shows that the new files ask for commits that are less safe."""
        if kind is not FindingKind.FEATURE_LOST:
            return False
        losses = (run.found[kind].sync_loss for run in runs)
        return all(loss and self._is_asked_for(loss) for loss in losses)

    def _is_asked_for(self, loss: SyncLoss) -> bool:
        if loss.has_unloaded and not self._stops_halfway:
            return False
        if loss.standbys is None:
            return loss.has_unloaded
        wanted = _sync_standbys(self._assessed)
        earlier = _sync_standbys(self.experiment.spec)
        settings = facts_of(self._assessed)["settings"]
        stated = {(dotted_name.partition(".")[2], value.lower()) for dotted_name, value in settings.items()}
        if loss.standbys < min(wanted, earlier) or not loss.settings <= stated:
            return False
        return bool(loss.settings) or wanted < earlier


class PowerOffCase(ChangeCase):
    """The power-off in the middle of a change. Its findings count only if the earlier files lack them.

    Attributes:
        control: The same power-off without any step.
        window: What does not work at that moment in any order of the steps, or "".
    """

    _stops_halfway = True
    control: Trial
    window = ""

    def excuse_for(self, kind: FindingKind, runs: Sequence[RunOutcome]) -> str:
        if kind is FindingKind.STEP_FAILED:
            return ""
        if intention := super().excuse_for(kind, runs):
            return intention
        if kind is FindingKind.NO_REJOIN and self.window:
            return f"No order of the steps avoids this: at that moment, {self.window}."
        # Whether asynchronous replication loses a write is a matter of luck, so one control run cannot show it.
        is_expected = kind is FindingKind.LOST_WRITES and all(run.by_design for run in runs)
        if is_expected and self.experiment.spec.sync == "off":
            return "The earlier files replicate asynchronously, so they can lose writes in the same way."
        if any(self._is_as_bad(control, kind, runs) for control in self.control.showing(kind)):
            return "The earlier files do the same without any change."
        return "" if self.control.judging(kind) else _UNDECIDED

    def _is_as_bad(self, control: RunOutcome, kind: FindingKind, runs: Sequence[RunOutcome]) -> bool:
        """Return False if the outage is longer by more than the timing of a failover can explain."""
        if kind not in DOWNTIME_KINDS or not control.outage_ended:
            return True
        longest_s = (control.outage_s or 0.0) + self.experiment.model_s / 4
        return all(run.outage_ended and (run.outage_s or 0.0) <= longest_s for run in runs)

    @property
    def awaits_control(self) -> bool:
        shown = (kind for kind in FindingKind if self.first.showing(kind))
        return any(self.excuse_for(kind, self.first.showing(kind)) == _UNDECIDED for kind in shown)

    @property
    def needs_control_run(self) -> bool:
        return self.awaits_control and not (self.control.is_complete or self.control.is_hopeless)


class WayBackCase(ChangeCase):
    """The way there and back. A way back that fails is withdrawn, and does not fail the change.

    Attributes:
        commands_there: How many of the drill's commands make the change.
    """

    commands_there = 0

    def excuse_for(self, kind: FindingKind, runs: Sequence[RunOutcome]) -> str:
        if intention := super().excuse_for(kind, runs):
            return intention
        if kind in DATA_KINDS or not all(map(self._got_there, runs)):
            return ""
        return "This concerns only the way back."

    def is_intended(self, kind: FindingKind, runs: Sequence[RunOutcome]) -> bool:
        """Return False unless the way back has also restored synchronous replication."""
        losses = (run.found[kind].sync_loss for run in runs)
        return super().is_intended(kind, runs) and all(loss and loss.was_restored for loss in losses)

    def _got_there(self, run: RunOutcome) -> bool:
        there = run.commands[: self.commands_there]
        is_late = any((command.downtime_s or 0.0) > self.experiment.outage_limit_s for command in there)
        return len(run.commands) > len(there) and not is_late


def _sync_standbys(spec: ClusterSpec) -> int:
    """Return how many standbys must confirm each commit, according to the user's files."""
    settings = facts_of(spec)["settings"]
    waits = durability(settings.get("postgresql.synchronous_commit", ""), "*") == "sync"
    return int(settings["sync_standbys"]) if waits and settings["sync"] != "off" else 0


def _refuse_fix(_experiment: Experiment, _settings: Settings) -> NoReturn:
    raise UnavailableError("no fix is tried in the middle of a change")
