"""Dataclasses become JSON documents and come back with their types."""

import json

import pytest

from outlast._internal.base.documents import document_of
from outlast._internal.results.checkers.base import Evidence, Verdict
from outlast._internal.results.checkers.causes.cause import Cause, QuotedLine
from outlast._internal.results.report.findings import CheckResult

CAUSE = Cause("rule", "why", (QuotedLine(1.5, "n1", "log", "text"),))
RESULT = CheckResult(
    "c", Verdict.FAIL, "bad", [1], evidence=(Evidence("here", (1, 2), {"a": [3]}),), cause=CAUSE
)


def test_tuples_enums_and_nested_values_survive_json():
    again = CheckResult.from_document(json.loads(json.dumps(RESULT.to_document())))
    assert again == RESULT
    assert again.verdict is Verdict.FAIL


def test_keys_are_written_in_the_order_asked_for():
    document = document_of(RESULT, "label *cause name", name="other")
    assert list(document) == [
        "label",
        "rule",
        "sentence",
        "lines",
        "remedy",
        "permanent",
        "change",
        "step",
        "risk",
        "standbys",
        "moves",
        "host",
        "program",
        "problem",
        "name",
    ]
    assert (document["label"], document["name"]) == ("fail", "other")


@pytest.mark.parametrize(
    ("verdict", "summary", "obstacle"),
    [
        ("invalid", "this machine was too busy (CPU pressure 90%): 6 s", "overload"),
        ("unknown", "the data could not be read back after the run", "no-final-read"),
        ("unknown", "there is no final read to judge by", "no-final-read"),
        ("invalid", "the fault had no effect", None),
    ],
)
def test_only_a_check_of_an_earlier_release_gets_its_obstacle_from_its_summary(verdict, summary, obstacle):
    stored = {"name": "c", "verdict": verdict, "summary": summary}
    assert CheckResult.from_document(stored).obstacle == obstacle
    assert CheckResult.from_document(stored | {"obstacle": None}).obstacle is None


def test_a_field_that_was_not_stored_has_its_default():
    stored = {"name": "c", "verdict": "pass", "summary": ""}
    assert CheckResult.from_document(stored) == CheckResult("c", Verdict.PASS, "")


@pytest.mark.parametrize(
    ("stored", "error"),
    [
        ({"name": "c"}, KeyError),
        ([], TypeError),
        ({"name": "c", "verdict": "so-so", "summary": ""}, ValueError),
    ],
)
def test_a_malformed_document_is_rejected(stored, error):
    with pytest.raises(error):
        CheckResult.from_document(stored)
