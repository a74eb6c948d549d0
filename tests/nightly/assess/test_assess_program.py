"""A program that follows the advice of its assessment passes."""

import pytest
from tests.ci.assess.test_assess_program import assess

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.mark.slow
def test_the_same_program_passes_once_it_is_fixed(tmp_path, monkeypatch):
    fixes = ("target_session_attrs=read-write", " ON CONFLICT DO NOTHING")
    done = assess(tmp_path, monkeypatch, "PRIMARY KEY", *fixes)
    assert done.json["selected_verdict"] == "pass", done.out + done.err
