"""Shows an assessment in the requested formats, for ``outlast assess`` and ``outlast report``."""

from __future__ import annotations

from pathlib import Path

from outlast._internal.assess.report import document, html, junit, print_assessment
from outlast._internal.assess.report.terminal import markdown, print_assessment_summary
from outlast._internal.drill.run.lookup import run_reference
from outlast._internal.frontends.cli.console import ERR, OUT
from outlast._internal.frontends.cli.output import EXIT_CODES, MANNER, print_json
from outlast._internal.frontends.cli.report_files import write_ci_report, write_junit
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.report.literal import literal_text


def show_assessment(
    assessment: Assessment,
    *,
    html_file: str | None,
    junit_file: str | None,
    as_json: bool,
    as_text: bool = True,
    brief: bool = False,
) -> int:
    """Write the requested report files, print the assessment as JSON or text, and return the verdict's exit code.

    With ``brief``, the text is only a summary, unless ``-v`` was given.
    """
    if as_text and not as_json:  # print first, because writing a file may fail
        if brief and not MANNER.verbose:
            print_assessment_summary(OUT, assessment, run_reference(assessment.store))
        else:
            print_assessment(OUT, assessment, verbose=MANNER.verbose)
    write_junit(junit_file, lambda: junit(assessment))
    write_ci_report("verdicts.md", lambda: markdown(assessment))
    if html_file is not None:
        from outlast._internal.results.report.html.write import write_html

        write_html(Path(html_file), html(assessment))
        ERR.print(literal_text(f"written: {html_file}"))
    if as_json:
        print_json(document(assessment))
    return EXIT_CODES[assessment.verdict]
