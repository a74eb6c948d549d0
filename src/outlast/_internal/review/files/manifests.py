"""Reviews one operator-managed cluster from Kubernetes manifests that are held in memory, for example after a patch."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.settings import ResourceEdit
from outlast._internal.deployment.operators.finding import manifests_in
from outlast._internal.results.history.review import ReviewItem
from outlast._internal.review.files.findings import findings_in_manifest, review_order


def review_manifest(
    sources: Sequence[Source], resource_name: str, *, rto_s: float | None = None, ignore: Collection[str] = ()
) -> dict[ReviewItem, Mapping[Path, JsonValue]]:
    """Return the findings for one cluster in `sources`, errors first, without the findings that are turned off.

    Each finding maps to its correction: the new values in the cluster's resource, by path. The correction is empty if
    there is no mechanical fix.

    Raises:
        ConfigError: A cluster's syntax is invalid, or there is not exactly one cluster of that name.
    """
    manifests = manifests_in(sources)
    if manifests.errors:
        raise manifests.errors[0]
    clusters = manifests.named(resource_name)
    if len(clusters) != 1:
        raise ConfigError(f"expected one cluster named {resource_name}, but found {len(clusters)}")
    findings = findings_in_manifest(clusters[0], rto_s)
    turned_off = findings.ignored_by_comments()
    return {
        item: {fix.setting.path: fix.value} if isinstance(fix := findings.fixes[item], ResourceEdit) else {}
        for item in sorted(findings.fixes, key=review_order)
        if item.rule not in ignore and item not in turned_off
    }
