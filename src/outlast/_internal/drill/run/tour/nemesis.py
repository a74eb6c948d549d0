"""Takes the place of a drill's nemesis for a step of the tour."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from outlast._internal.base.clock import seconds_until
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.faults.base import Fault
from outlast._internal.drill.run.cluster_subject import ClusterSubject
from outlast._internal.drill.run.tour.faults import TourFaults
from outlast._internal.drill.run.tour.handover import prove_handovers
from outlast._internal.drill.run.tour.loss import hold_fault, prove_loss
from outlast._internal.drill.run.tour.proofs import StepEndedError, StepProofs
from outlast._internal.drill.run.tour.takeover import make_primary, prove_takeover
from outlast._internal.results.checkers.availability.duties import duties_finding
from outlast._internal.results.checkers.base import Finding

_STEPS: Final = {
    "takeover": prove_takeover,
    "handover": prove_handovers,
    "loss": prove_loss,
    "fault": hold_fault,
}


class TourNemesis(TourFaults):
    """Runs a step to its end, which depends on what the cluster does and not on the drill's duration."""

    def __init__(self, subject: ClusterSubject, injector: Callable[[str], Fault]) -> None:
        super().__init__(subject, injector)
        self.proofs = StepProofs(subject, self)
        self._features = subject.feature_watch
        self._obstacle = ""

    async def run(self) -> None:
        try:
            async with self._features.touring(self._cluster):
                await self._take_step()
        except (StepEndedError, ClusterError, HostError) as error:
            self._obstacle = error.message
            self._say(f"the step ends here: {error.message}")
        finally:
            await asyncio.shield(self.heal_all())

    async def _take_step(self) -> None:
        proofs, step = self.proofs, self.proofs.step
        # A probe that fails before any fault shows a limit of Outlast, and must not count against the cluster later.
        if trouble := await proofs.health_trouble():
            raise StepEndedError(trouble)
        await asyncio.sleep(seconds_until(self.start_ns + int(self.planned.at_s * NS_PER_S)))
        if step.primary:
            await make_primary(proofs, step.primary)
        await _STEPS[step.kind](proofs)

    def finding(self) -> Finding:
        return duties_finding(self.proofs.duties, self._obstacle)
