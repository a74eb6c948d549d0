"""An error that SQL checks find on the tested servers counts like an error in the files."""

import pytest
import scripted_labs
from scripted_labs import Happening, ScriptedLabs, report_of

ERROR = {"file": "the tested servers", "line": None, "severity": "error", "summary": "billing is not durable"}


@pytest.fixture(autouse=True)
def servers_have_an_error(monkeypatch):
    def with_error(drill, run):
        end = report_of(drill, run)
        end.document.update(server_review=[ERROR])
        return end

    monkeypatch.setattr(scripted_labs, "report_of", with_error)


async def test_it_fails_the_assessment_and_is_listed_once(assess):
    result = await assess(ScriptedLabs(lambda *_: Happening()))
    assert result.verdict == "fail"
    assert [item.summary for item in result.review] == [ERROR["summary"]]


async def test_it_keeps_a_fix_from_being_verified(assess):
    result = await assess(ScriptedLabs(lambda _, spec: Happening(lost=5 * (spec.sync == "off"))))
    assert not result.recommendation.verified
    assert ERROR["summary"] in result.recommendation.result
