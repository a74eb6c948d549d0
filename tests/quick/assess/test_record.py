"""The journal's record of a run holds no secret, in whichever field it was quoted."""

import json

from duty_cells import duty_cell

from outlast._internal.assess.outcome import Occurrence, RunOutcome
from outlast._internal.assess.record import FinishedRun, TrialKey
from outlast._internal.results.history.assessment import FindingKind

QUOTED = "connection failed: password=Canary-81x"


def test_every_text_is_redacted_without_being_listed():
    outcome = RunOutcome(
        seed=1,
        found={FindingKind.LOST_WRITES: Occurrence(QUOTED, advice=QUOTED, stuck_problem=QUOTED)},
        duties=(duty_cell("db1", "takes over", facts=(QUOTED,), risks=(QUOTED,), evidence=(QUOTED,)),),
        unchecked=(QUOTED,),
        versions={"Patroni": QUOTED},
        log_templates={QUOTED: 1.0},
    )
    document = FinishedRun(TrialKey("switchover"), outcome).to_document()
    assert "Canary" not in json.dumps(document)
    assert FinishedRun.from_document(document).outcome.unchecked == ("connection failed: password=REDACTED",)


def test_a_record_without_secrets_is_read_back_unchanged():
    outcome = RunOutcome(seed=1, store="/srv/token=ci/run", failed_script_lines=("set_password:1234",))
    record = FinishedRun(TrialKey("password-rotation", "1a2b3c4d", FindingKind.LOST_WRITES), outcome)
    assert FinishedRun.from_document(record.to_document()) == record
