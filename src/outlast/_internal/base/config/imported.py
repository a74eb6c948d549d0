"""The rules for running a cluster that was imported from the user's files."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.serialise import to_document
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference

_TEST_EQUIPMENT: Final = (
    *("name", "ports", "ports_if_free", "disks", "wal_disks", "clocks", "runtime", "network"),
    *("dataset", "dataset_rows", "sample_rows", "data", "extensions", "differences", "accept_differences"),
    "accepted_differences",
)
"""Settings that only prepare a lab for a test. Changes to them are not reported as differences from production."""


def with_replacements(imported: ClusterSpec, changed: ClusterSpec, source: str) -> ClusterSpec:
    """Return ``changed``, with an entry added to its ``differences`` for each imported setting that was replaced.

    Reports use these entries to show how the lab differs from the user's files.

    Args:
        imported: The cluster as the user specified it. If its ``differences`` is empty, it was not imported from
            the user's files, and ``changed`` is returned unmodified.
        changed: The cluster that will run.
        source: The origin of the changes, such as "the drill".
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
    """Raise ConfigError if production uses a cluster manager that a lab cannot run (``production_manager``)."""
    if manager := spec.production_manager:
        raise ConfigError(
            f"{manager} manages this cluster, but a lab can only run {spec.traits.title or spec.system} in its place, "
            f"which shows nothing about failover with {manager}",
            hint="test the running cluster instead: outlast attach k8s://NAMESPACE/NAME",
        )
