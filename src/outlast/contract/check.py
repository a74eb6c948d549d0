"""The tests that every check must pass. They need no lab."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from typing import ClassVar, Final

import numpy as np
import pytest
from pydantic import JsonValue

from outlast._internal.base.clock import deadline_ns
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.checks import make_checkers
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.definition import CHECKS, Terms
from outlast._internal.results.history.history import FinalRead, History
from outlast._internal.results.history.sketch import sketch

_TIMEOUT_S: Final = 30.0
_MODEL_OUTAGE_S: Final = 30.0


def sketch_history(text: str, final: Mapping[str, Sequence[int]] | None = None) -> History:
    """Build a test history from a short text. Each invocation or completion is 1 s after the previous event.

    Args:
        text: One line for each event or operation, such as ``0 does append 7``: see ``results/history/sketch.py``.
        final: The values that were found in the database at the end of the run, keyed by the workload that wrote
            them, such as ``append``. None means that the database was not read at the end.
    """
    ops = sketch(text)
    ops = replace(ops, invoke_ns=ops.invoke_ns * NS_PER_S, complete_ns=ops.complete_ns * NS_PER_S)
    if final is None:
        return History(ops)
    values = {name: np.array(sorted(found), dtype=np.int64) for name, found in final.items()}
    return History(ops, final=FinalRead("", 0, 0, 0, values, ()))


class CheckContract:
    """Tests that every check must pass. They build the checker as a drill does, so they test its registration too.

    Attributes:
        check: The name of the check.
        workload: A workload to which the check applies.
        limit: The limit that a drill would set for the check, if any.
        passing: A history that the check must pass.
        failing: A history that the check must fail.
    """

    check: ClassVar[str]
    workload: ClassVar[str]
    limit: ClassVar[JsonValue] = None
    passing: ClassVar[History]
    failing: ClassVar[History]

    def test_it_passes_a_sound_history(self) -> None:
        """The check passes a correct history."""
        finding = self._judge(self.passing)
        assert finding.verdict is Verdict.PASS, f"{finding.verdict}: {finding.summary}"

    def test_it_fails_a_broken_history(self) -> None:
        """The check fails a broken history, gives a reason, and returns the same finding each time."""
        finding = self._judge(self.failing)
        assert finding.verdict is Verdict.FAIL, f"{finding.verdict}: {finding.summary}"
        assert finding.summary, "the finding has no summary"
        assert finding == self._judge(self.failing), "checking the same history twice gave different results"

    def test_it_does_not_pass_an_empty_history(self) -> None:
        """The check does not pass an empty history, because a run without operations proves nothing."""
        finding = self._judge(sketch_history(""))
        assert finding.verdict is not Verdict.PASS, (
            f"the check must not pass on an empty history: {finding.summary}"
        )

    def test_it_holds_the_stated_limit(self) -> None:
        """A configured limit appears in the finding, and a malformed one is rejected."""
        if self.limit is not None:
            assert self._judge(self.failing).limit is not None, "the finding does not include its limit"
        if CHECKS[self.check].limit is not None:
            with pytest.raises(ConfigError):
                self._terms("no limit")

    def _terms(self, limit: JsonValue) -> Terms:
        drill: dict[str, JsonValue] = {
            "name": "contract",
            "workload": {self.workload: {}},
            "duration": 1,
            "checks": {} if limit is None else {CHECKS[self.check].key: limit},
        }
        return Terms(stored_drill(drill, type(self).__name__), _MODEL_OUTAGE_S, 0, {})

    def _judge(self, history: History) -> Finding:
        name = CHECKS[self.check].finding or self.check
        checkers = [checker for checker in make_checkers(self._terms(self.limit)) if checker.name == name]
        assert checkers, f"no checker named {name} is enabled for the {self.workload} workload"
        finding = checkers[0].check(history, deadline_ns(scaled(_TIMEOUT_S)))
        # Must not raise: a numpy scalar in the finding would make storing the run fail.
        json.dumps(asdict(finding))
        return finding
