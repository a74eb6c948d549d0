"""The rules for running a cluster that was imported from the user's files."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.config.serialise import to_document
from outlast.errors import ConfigError
from outlast.history._lab_differences import LabDifference

_TEST_EQUIPMENT: Final = (
    *("name", "ports", "ports_if_free", "disks", "wal_disks", "clocks", "runtime", "network"),
    *("dataset", "dataset_rows", "sample_rows", "data", "extensions", "differences", "accept_differences"),
)
"""The keys that equip a lab for a test and leave the cluster's configuration alone."""


def with_replacements(imported: ClusterSpec, changed: ClusterSpec, source: str) -> ClusterSpec:
    """Return the changed cluster, with a difference for each imported setting that it no longer has.

    Args:
        imported: The cluster as the user stated it. One without differences was not imported, and gets none.
        changed: The cluster that will run.
        source: What changed it, such as "the drill".
    """
    if not imported.differences:
        return changed
    before = to_document(imported)
    added = []
    for key, value in to_document(changed).items():
        if key in _TEST_EQUIPMENT or value == before.get(key):
            continue
        if isinstance(value, dict | list):
            yours, lab = key, "the lab changes this section for the test"
        else:
            yours, lab = f"{key} is {json.dumps(before.get(key))}", f"the lab uses {json.dumps(value)}"
        added.append(LabDifference(file=source, yours=yours, lab=lab))
    return replace(changed, differences=(*added, *changed.differences)) if added else changed


def require_own_manager(spec: ClusterSpec) -> None:
    """Raise ConfigError if the lab runs another cluster manager than production, and the user did not choose it."""
    if manager := spec.production_manager:
        raise ConfigError(
            f"{manager} manages this cluster, but a lab can only run {spec.traits.title or spec.system} in its place, "
            f"which shows nothing about failover with {manager}",
            hint="test the running cluster instead: outlast attach k8s://NAMESPACE/NAME",
        )
