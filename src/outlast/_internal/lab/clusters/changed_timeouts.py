"""Finds the cluster manager's timeouts that differ from those of the cluster's profile."""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.sections import SectionValues
from outlast._internal.lab.interfaces.registry import is_external, system


def changed_timeouts(spec: ClusterSpec) -> dict[str, int]:
    """Return the timeouts by the manager's names, in its units. The user's own cluster or files have no profile."""
    if is_external(spec) or spec.traits.runs_user_files:
        return {}
    knob = system(spec.system).knob
    if knob is None:
        return {}
    of_profile = knob.in_force(replace(spec, sections=SectionValues()))
    return {name: value for name, value in knob.in_force(spec).items() if value != of_profile.get(name)}


def profile_label(spec: ClusterSpec) -> str:
    """Return the profile's name, with a remark if the cluster departs from its timeouts."""
    return f"{spec.profile} with changed timeouts" if changed_timeouts(spec) else spec.profile
