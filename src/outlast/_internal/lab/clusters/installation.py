"""Checks which optional parts of Outlast are installed, and what earlier releases left on this machine."""

from __future__ import annotations

import shlex

from outlast._internal.base import extras
from outlast._internal.base.former_name import FORMER_NAME, is_former_release_installed
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis
from outlast._internal.lab.hosts.state import cache_folder, default_folder, former_state_folder, state_folder


def optional_parts() -> list[Diagnosis]:
    """Report for each optional extra whether its packages are installed, without importing them."""
    diagnoses = []
    for extra in extras.EXTRAS:
        error = extras.missing(extra)
        if error is None:
            diagnoses.append(Diagnosis(f"extra {extra}", CheckState.OK, "installed"))
        else:
            diagnoses.append(Diagnosis(f"extra {extra}", CheckState.MISSING, error.message, error.hint))
    return diagnoses


def former_folders() -> list[Diagnosis]:
    """Report what remains of Holdfast, Outlast's former name: stored runs, labs, a cache, or the installed package."""
    found: list[tuple[str, str, str | None]] = []
    state, cache = former_state_folder(), default_folder("XDG_CACHE_HOME", ".cache", FORMER_NAME)
    if state.is_dir() and state != state_folder():
        there = f"OUTLAST_STATE={shlex.quote(str(state))} outlast"
        message = (
            f"{state} is the state directory of Holdfast (Outlast's former name); outlast report can still open its "
            "runs by name"
        )
        found.append(("former state folder", message, f"{there} ls runs"))
        if any(state.glob("labs/*")):
            found.append(
                ("former labs", f"{state / 'labs'} contains labs that Holdfast started", f"{there} ls labs")
            )
    if cache.is_dir() and cache != cache_folder():
        found.append(
            ("former cache folder", f"{cache} is Holdfast's cache, which Outlast does not use", None)
        )
    if is_former_release_installed():
        message = (
            "Holdfast (Outlast's former name) is also installed: 'import holdfast' loads the old release, and both "
            "packages install raftlog's files"
        )
        remedy = "run pip uninstall holdfast, then reinstall Outlast with --force-reinstall --no-deps"
        found.append(("former release", message, remedy))
    return [Diagnosis(check, CheckState.NOTE, message, remedy) for check, message, remedy in found]
