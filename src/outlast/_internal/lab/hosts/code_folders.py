"""Finds the directories of code that must be visible inside a lab.

A lab hides the machine's /tmp, and a container sees only the directories that are mounted into it.
"""

from __future__ import annotations

import sys
from pathlib import Path

import outlast
from outlast._internal.base.registry import installed_plugins


def code_folders() -> list[Path]:
    """Return the directories that Outlast and its plugins are imported from, editable installs included."""
    packages = [outlast, *(sys.modules[plugin.package.partition(".")[0]] for plugin in installed_plugins())]
    places = (place for package in packages for place in getattr(package, "__path__", [package.__file__]))
    return list(dict.fromkeys(Path(place).parent for place in places))
