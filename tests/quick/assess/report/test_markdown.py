"""A Markdown parser finds the report's tables in a job's summary, and the user's text unchanged."""

from dataclasses import replace
from xml.etree import ElementTree

import pytest
from assessments import LOSS, SWITCHOVER, SYNC_DIFF, failing_assessment, nine_hosts
from markdown_it import MarkdownIt

from outlast._internal.assess.report.terminal import markdown
from outlast._internal.results.history.comparison import ComparedMeasure, MeasureKind

PARSER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
TEXTS = [
    r"A || b \| c \\| d ending in" + " \\",
    "*A* __init__ ~~b~~ `c` $d$ &amp; #",
    "<b>A</b> <!-- [b](c) ![d](e) <http://localhost> app@db.example",
    "A\n```\n# b\n\n````\n| c |",
    *("# A", "- A", "+ A", "1. A", "2) A", "> A", "---", "[A]: b"),
]


def parsed(assessment):
    return ElementTree.fromstring(f"<body>{PARSER.render(markdown(assessment))}</body>")


def texts(element, tag):
    return ["".join(found.itertext()) for found in element.iter(tag)]


def with_text(text):
    measure = ComparedMeasure(MeasureKind.WRITES, text, 0, 4, 5, "different")
    return failing_assessment(
        program=text,
        cluster=text,
        tested=(replace(SWITCHOVER, title=text, compared=(measure,)),),
        findings=(replace(LOSS, summary=text, cause=text, failure=text, replay=text),),
    )


def test_the_summary_has_the_verdict_the_tables_the_findings_and_the_patch():
    page = parsed(failing_assessment(coverage=nine_hosts()))
    rows = [texts(row, "td") for row in page.iter("tr")]
    assert page[0].tag == "h3" and page[0].text.startswith("FAIL ")
    assert {"Check", "db1", "Test", "Downtime (RTO)"} <= set(texts(page, "th"))
    assert ["takes over as primary", "21.4 s", "22.0 s"] in [row[:3] for row in rows]
    assert [SWITCHOVER.title, "none", "1.6 s"] in rows
    assert f"Cause {LOSS.cause}." in texts(page, "p")
    assert SYNC_DIFF in "".join(texts(page, "code"))


@pytest.mark.parametrize("text", TEXTS)
def test_the_users_text_is_never_markup(text):
    page, plain = parsed(with_text(text)), parsed(with_text("Plain"))
    assert [element.tag for element in page.iter()] == [element.tag for element in plain.iter()]
    failures, comparison = page.iter("table")
    one_line = " ".join(text.split())
    assert one_line in texts(page, "p") and one_line in texts(failures, "td")
    assert one_line in texts(comparison, "td")[0]
    assert f"{text}\n" in texts(page, "code")
