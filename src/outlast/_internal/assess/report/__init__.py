"""The report of an assessment, for a terminal, as a web page, as JUnit XML and as JSON."""

from outlast.report.assessment.json_document import document
from outlast.report.assessment.junit_cases import junit
from outlast.report.assessment.page import html
from outlast.report.assessment.terminal import print_assessment

__all__ = ["document", "html", "junit", "print_assessment"]
