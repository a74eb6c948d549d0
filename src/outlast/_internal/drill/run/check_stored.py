"""Implements ``outlast.check``, which checks a history.

It wraps ``checkers.offline.check``, and additionally accepts the name of a stored run.
"""

from __future__ import annotations

import functools
import os
from typing import Any

from outlast._internal.drill.run.lookup import LAST, RUN_FILE, directory_with, find_run
from outlast._internal.results.checkers import offline


@functools.wraps(offline.check)
def check(path_or_text: str | os.PathLike[str], *args: Any, **kwargs: Any) -> offline.Checked:
    """Check a history. A string that is not an existing path may be ``last`` or the name of a stored run."""
    if isinstance(path_or_text, str) and _names_a_run(path_or_text):
        path_or_text = find_run(path_or_text)
    return offline.check(path_or_text, *args, **kwargs)


def _names_a_run(text: str) -> bool:
    if not (text == LAST or text[:8].isdecimal()) or "\n" in text or os.path.lexists(text):
        # Return early, so that checking a plain file does not need Outlast's state directory.
        return False
    return text == LAST or directory_with(RUN_FILE, text) is not None
