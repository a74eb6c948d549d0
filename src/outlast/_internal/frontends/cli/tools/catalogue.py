"""Finds the descriptions of drills, presets, systems and workloads, for ``outlast ls`` and ``outlast show``."""

from __future__ import annotations

import inspect
import re
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from outlast._internal.drill.workloads import Workload

BY_HAND_ABOUT: Final = (
    "Runs a workload and injects no fault. Break the cluster yourself; Outlast checks the result."
)
ALERTS_DRILL: Final = "alerts"
ALERTS_TITLE: Final = "Check that each Prometheus alert fires for its fault and raises no false alarms"


def leading_comment(path: Path) -> str:
    """Return the comment at the top of a file as one line, without an editor's schema directive."""
    from outlast._internal.base.config.document import read_text

    lines = takewhile(lambda line: line.startswith("#"), read_text(path).splitlines())
    return " ".join(
        " ".join(line.lstrip("#") for line in lines if "yaml-language-server:" not in line).split()
    )


def first_sentence(text: str) -> str:
    """Return the first sentence of a comment or docstring on one line, without markup or the full stop."""
    paragraph = " ".join(text.split("\n\n")[0].replace("``", "").split())
    return re.split(r"\.(?: |$)", paragraph)[0]


def workload_about(workload: Workload) -> str:
    """Return a one-paragraph description of a workload.

    It comes from the workload's ``catalog_description`` if set, else from its module's docstring, else from its class's
    docstring.
    """
    text = (
        workload.catalog_description
        or inspect.getdoc(inspect.getmodule(workload))
        or type(workload).__doc__
        or ""
    )
    paragraph = " ".join(text.split("\n\n")[0].replace("``", "").split())
    return paragraph.removeprefix(f"Workload {workload.name}: ")
