"""The report of an assessment, for a terminal, as a web page, as JUnit XML and as JSON."""

from outlast._internal.assess.report.json_document import document
from outlast._internal.assess.report.junit_cases import junit
from outlast._internal.assess.report.page import html
from outlast._internal.assess.report.terminal import print_assessment

__all__ = ["document", "html", "junit", "print_assessment"]
