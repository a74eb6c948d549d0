"""Renders runs as JUnit XML for CI servers.

Each drill is a test suite. The suite has one test case for each check, and one more for the overall verdict.

A failed check is a <failure>. An unknown or invalid check is an <error>, because it proves nothing about the
database. The schema is Jenkins's, https://github.com/jenkinsci/xunit-plugin (junit-10.xsd). Times are in UTC,
without a time zone.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from xml.etree import ElementTree as xml

from outlast._internal.base.former_name import program_name
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.lab_differences import junit_properties
from outlast._internal.results.report.run_report import Number, RunReport
from outlast._internal.results.report.suite_report import CodeCheckReport, MemberReport, SkippedReport

EVIDENCE_MAX = 20
_PROPERTIES = (
    *("seed", "profile", "sync", "replay", "postgresql_version", "version_warning"),
    *("acked", "acked_lost", "outage_s", "connect_outage_s", "two_writers_s", "availability", "rejoin_s"),
)
# matches characters outside the Char production of XML 1.0
_NO_XML = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def junit(members: Sequence[MemberReport]) -> str:
    """Return runs, or the tests of a suite, as one JUnit document."""
    return junit_xml(
        [_skipped(member) if isinstance(member, SkippedReport) else _suite(member) for member in members]
    )


def junit_xml(suites: Sequence[xml.Element]) -> str:
    """Return ``<testsuite>`` elements as one document."""
    root = xml.Element("testsuites", name=program_name())
    root.extend(suites)
    xml.indent(root)
    return xml.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def _skipped(member: SkippedReport) -> xml.Element:
    name = _clean(member.drill)
    suite = xml.Element(
        "testsuite", name=name, tests="1", failures="0", errors="0", skipped="1", time="0.000"
    )
    case = xml.SubElement(
        suite, "testcase", classname=f"{program_name()}.{name}", name="verdict", time="0.000"
    )
    xml.SubElement(case, "skipped", message=_clean(member.reason))
    return suite


def _suite(run: RunReport | CodeCheckReport) -> xml.Element:
    document = run.to_document()
    cases = [
        case_element(run.drill, check.name, check.elapsed_s, check.verdict, _lines(check))
        for check in run.checks
    ]
    for case, check in zip(cases, run.checks, strict=True):
        if not check.judged:
            mark_skipped(case, check.summary)
    told = f"{run.title or run.drill}\nrepeat: {run.replay}\nstore: {document['store']}"
    cases.append(case_element(run.drill, "verdict", run.duration_s, run.verdict, [run.verdict.value, told]))
    figures = {key: document.get(key) for key in _PROPERTIES}
    figures |= junit_properties(run.lab_differences)
    if isinstance(run, RunReport) and run.fast_forward:
        figures["fast_forward"] = run.fast_forward_note
    for check in run.checks:
        figures |= {f"{check.name}.value": check.value, f"{check.name}.limit": check.limit}
    started = datetime.fromisoformat(run.started)
    return suite_element(f"{run.drill} on {run.system}", cases, run.duration_s, started, figures)


def suite_element(
    name: str,
    cases: Sequence[xml.Element],
    took_s: Number | None,
    started: datetime | None,
    figures: Mapping[str, object],
) -> xml.Element:
    """Return a ``<testsuite>`` with the cases and their counts. Each non-None entry of ``figures`` is a property."""
    suite = xml.Element(
        "testsuite",
        name=_clean(name),
        tests=str(len(cases)),
        failures=str(sum(case.find("failure") is not None for case in cases)),
        errors=str(sum(case.find("error") is not None for case in cases)),
        skipped=str(sum(case.find("skipped") is not None for case in cases)),
        time=_seconds(took_s),
    )
    if started is not None:
        suite.set("timestamp", f"{started:%Y-%m-%dT%H:%M:%S}")
    properties = xml.SubElement(suite, "properties")
    for key, figure in figures.items():
        if figure is not None:
            xml.SubElement(properties, "property", name=_clean(key), value=_clean(str(figure)))
    suite.extend(cases)
    return suite


def mark_skipped(case: xml.Element, reason: str) -> None:
    """Mark a ``<testcase>`` as skipped."""
    xml.SubElement(case, "skipped", message=_clean(reason))


def case_element(
    group: str, name: str, took_s: Number | None, verdict: Verdict, lines: list[str]
) -> xml.Element:
    """Return a ``<testcase>``. If it did not pass, ``lines[0]`` is the failure message and ``lines`` is the text."""
    case = xml.Element(
        "testcase", classname=_clean(f"{program_name()}.{group}"), name=_clean(name), time=_seconds(took_s)
    )
    if verdict is not Verdict.PASS:
        kind = "failure" if verdict is Verdict.FAIL else "error"
        told = xml.SubElement(case, kind, message=_clean(lines[0]), type=verdict.value)
        told.text = _clean("\n".join(lines))
    return case


def _lines(check: CheckResult) -> list[str]:
    """Return a check's summary, cause and evidence as a list of lines."""
    messages = [piece.message for piece in check.evidence]
    more = [f"… and {remainder:,} more"] if (remainder := check.remainder(EVIDENCE_MAX)) else []
    return [check.summary, *check.cause_lines, *messages[:EVIDENCE_MAX], *more]


def _seconds(value: Number | None) -> str:
    return "0.000" if value is None else f"{value:.3f}"


def _clean(text: str) -> str:
    """Replace the characters that XML does not allow. A server's message can contain any byte."""
    return _NO_XML.sub("\ufffd", text)
