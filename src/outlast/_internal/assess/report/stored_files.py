"""Writes the files that every assessment leaves for its user: the page, and the long scripts of its fix."""

from __future__ import annotations

import logging
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.assess.report.changes import name_scripts
from outlast._internal.assess.report.page import html
from outlast._internal.base.files import write_atomic
from outlast._internal.base.private_files import write_private
from outlast._internal.results.history.assessment import Assessment

PAGE_FILE: Final = "report.html"


def write_report_files(assessment: Assessment) -> Assessment:
    """Return the assessment with the path of its page, or with a warning if that could not be written."""
    store = Path(assessment.store)
    try:
        for command, name in name_scripts(assessment).items():
            (store / name).parent.mkdir(exist_ok=True)
            write_private(store / name, f"{command}\n")
        write_atomic(store / PAGE_FILE, html(assessment))
    except Exception as error:  # noqa: BLE001 - a verdict must not be lost to its page
        warning = f"the page could not be written: {type(error).__name__}: {error}"
        logging.getLogger("outlast.assess").warning("warning: %s", warning)
        return replace(assessment, warnings=(*assessment.warnings, warning))
    return replace(assessment, page=str(store / PAGE_FILE))
