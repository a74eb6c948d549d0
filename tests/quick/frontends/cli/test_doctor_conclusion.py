"""``outlast doctor`` ends with a conclusion that agrees with its exit code."""

import pytest
from program import outlast_in_process

from outlast._internal.frontends.cli.tools import doctor
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis


@pytest.mark.parametrize(
    ("states", "code", "conclusion"),
    [
        ("ok note", 0, "is ready to run drills."),
        ("ok missing", 0, "is ready to run drills. Optional parts that are missing: check 1."),
        ("missing unseen", 2, "could not be fully checked. Not checked: check 1."),
        ("bad unseen bad", 1, "has problems. Fix these first: check 0, check 2."),
    ],
)
def test_the_conclusion_names_the_worst_checks(states, code, conclusion, monkeypatch):
    async def examine():
        return [Diagnosis(f"check {n}", CheckState(state), "") for n, state in enumerate(states.split())]

    monkeypatch.setattr(doctor, "examine_machine", examine)
    done = outlast_in_process("doctor")
    assert done.code == code
    assert " ".join(done.out.split()).endswith(f"This machine {conclusion}")
