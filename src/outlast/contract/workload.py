"""The tests that every workload must pass."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from typing import ClassVar

import pytest
from pydantic import JsonValue

from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.prepare import PlannedDrill, plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.op import Outcome
from outlast.contract.labs import LabContract


class WorkloadContract(LabContract):
    """Tests that every workload must pass. A subclass must set ``system`` and ``workload``.

    Attributes:
        workload: The name of the workload.
        params: The workload's section of a drill: its own parameters, ``clients`` and ``rate``.
        bad_params: Sets of parameters that the workload must reject.
        reads_back: False for a workload that has no final read, and is checked by its operations alone.
        duration_s: How long the workload runs.
    """

    workload: ClassVar[str]
    params: ClassVar[Mapping[str, JsonValue]] = {}
    bad_params: ClassVar[Sequence[Mapping[str, JsonValue]]] = ()
    reads_back: ClassVar[bool] = True
    duration_s: ClassVar[float] = 2.0

    def test_it_refuses_bad_parameters(self) -> None:
        """Planning a drill rejects an unknown parameter and each entry of ``bad_params``, without needing a cluster."""
        self._plan({})
        for given in ({"no_such_parameter": 1}, *self.bad_params):
            with contextlib.suppress(ConfigError):
                self._plan(given)
                pytest.fail(f"{self.workload} accepts {given}, but must reject these parameters")

    def test_it_is_acknowledged_read_back_and_passes(self, contract_cluster: Cluster) -> None:
        """Without faults, operations succeed, the final read finds data, and every check passes."""
        prepared = prepare_drill(self._plan({}), contract_cluster)
        result = asyncio.run(run_drill(contract_cluster, prepared, RunRequest(seed=7)))
        history = result.history
        assert history.ops.outcome_is(Outcome.OK).any(), f"no operation was acknowledged; see {result.folder}"
        if self.reads_back:
            values = history.final.values.get(self.workload, ()) if history.final else ()
            assert len(values), f"the final read found no data from {self.workload}; see {result.folder}"
        assert result.verdict is Verdict.PASS, (
            f"the verdict is {result.verdict} although no fault was injected; see: outlast report {result.folder}"
        )

    def _plan(self, more: Mapping[str, JsonValue]) -> PlannedDrill:
        drill: dict[str, JsonValue] = {
            "name": "contract",
            "workload": {self.workload: {**self.params, **more}},
            "duration": self.duration_s,
        }
        return plan_drill(stored_drill(drill, type(self).__name__), self.spec())
