"""Renders a run as one self-contained web page that works without scripts, in print and with a screen reader."""

from outlast._internal.results.report.html.write import (
    check_page_file,
    page_of,
    write_campaign_page,
    write_history_page,
    write_matrix_page,
    write_page,
)

__all__ = [
    "check_page_file",
    "page_of",
    "write_campaign_page",
    "write_history_page",
    "write_matrix_page",
    "write_page",
]
