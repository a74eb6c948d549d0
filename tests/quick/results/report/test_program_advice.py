"""The advice for an assessed program: its code can be pasted from every form of the report, and is shown once."""

from __future__ import annotations

import io
import re
from dataclasses import replace
from html import unescape
from xml.etree import ElementTree as xml

import pytest
from assessments import LOSS, failing_assessment
from rich.console import Console

from outlast._internal.assess.report import html, junit, print_assessment
from outlast._internal.assess.report.terminal import print_assessment_summary
from outlast._internal.results.checkers.programs.advice import DEAD_HOST, READ_ONLY, SETTINGS, advice
from outlast._internal.results.history.assessment import FindingKind

DRIVERS = ["django", "psycopg", "asyncpg"]
CODE = [
    setting.code
    for rule in (DEAD_HOST, READ_ONLY)
    for stack in ("Django", "asyncpg")
    for setting in SETTINGS[rule][stack]
]
BOTH = replace(
    LOSS,
    kind=FindingKind.PROGRAM_ERROR,
    remedy=None,
    no_remedy=f"{advice(DEAD_HOST, DRIVERS)}\n\n{advice(READ_ONLY, DRIVERS)}",
)
ASSESSMENT = failing_assessment(
    program="python app.py",
    recommendation=None,
    findings=(BOTH, replace(BOTH, no_remedy=advice(DEAD_HOST, DRIVERS))),
)


@pytest.mark.parametrize("is_summary", [True, False])
def test_a_narrow_terminal_neither_wraps_nor_indents_code(is_summary: bool) -> None:
    out = io.StringIO()
    terminal = Console(file=out, width=50, height=25, force_terminal=True, color_system=None)
    if is_summary:
        print_assessment_summary(terminal, ASSESSMENT, "last")
    else:
        print_assessment(terminal, ASSESSMENT)
    assert [out.getvalue().count(f"\n{code}\n") for code in CODE] == [1] * len(CODE)
    assert ("1 more finding" if is_summary else "advice under finding 1.") in " ".join(out.getvalue().split())


def test_the_page_has_each_piece_of_code_by_itself() -> None:
    pieces = re.findall(r'<code id="advice-[^>]*>(.*?)</code>', html(ASSESSMENT), re.DOTALL)
    assert list(map(unescape, pieces)) == CODE


def test_each_junit_case_has_its_own_code() -> None:
    first, second, *_ = xml.fromstring(junit(ASSESSMENT).encode()).iter("failure")
    assert all(f"\n{code}\n" in (first.text or "") for code in CODE)
    assert f"\n{CODE[0]}\n" in (second.text or "")
