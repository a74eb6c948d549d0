"""``outlast assess NAME --in-place`` on a cluster that was attached with ``k8s://``."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from outlast._internal.assess.attached.in_place import InPlace
from outlast._internal.assess.attached.place import AttachedPlace, PlaceRequest
from outlast._internal.assess.attached.reading import RunningDeployment, digest_of, read_deployment
from outlast._internal.assess.kubernetes.context import operator_version
from outlast._internal.assess.kubernetes.failures import FailureList
from outlast._internal.assess.kubernetes.place import KubernetesPlace, wide_faults
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.config.importers.base import Source
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.places.attached.guarded import AttachedCluster
from outlast._internal.places.kubernetes.cloudnative.section import SYSTEM
from outlast._internal.places.kubernetes.cloudnative.settings import ClusterSettings, stated_settings
from outlast._internal.places.kubernetes.cluster import KubernetesCluster
from outlast._internal.places.kubernetes.faults.pooler_delete import pooler_pods
from outlast._internal.places.kubernetes.kubectl import KubectlError
from outlast._internal.places.kubernetes.operator import CLUSTERS
from outlast._internal.results.history.assessment import ConfigChange
from outlast._internal.results.history.review import REVIEW_KEY, ReviewItem
from outlast._internal.review.files.manifests import review_manifest
from outlast._internal.translate.assessed_cluster import AssessedCluster

_COMPANIONS: Final = ("poolers.postgresql.cnpg.io", "scheduledbackups.postgresql.cnpg.io")
_NO_REVIEW: Final = "there is no review of this cluster; pass its manifest to outlast assess --review-only"


class KubernetesInPlace(InPlace, KubernetesPlace):
    """Tests the Kubernetes failures on the user's running cluster, skipping those that the user has not allowed."""

    @classmethod
    async def read(cls, cluster: AttachedCluster, request: PlaceRequest) -> RunningDeployment:
        """Read the cluster's configuration from CloudNativePG's resources or, for other clusters, from the servers."""
        assert isinstance(cluster, KubernetesCluster)
        await cluster.check_access()
        has_pooler = bool(await pooler_pods(cluster))
        if cluster.section.operator != "cloudnative-pg":
            reported = await read_deployment(cluster.attached, request)
            subject = replace(reported.subject, warnings=(_NO_REVIEW,))
            return replace(reported, subject=subject, unread="", has_pooler=has_pooler)
        resource = await cluster.kubectl.get(CLUSTERS, cluster.section.resource)
        settings = ClusterSettings(
            stated=stated_settings(resource),
            version=await operator_version(cluster.kubectl),
            has_pooler=has_pooler,
        )
        spec = settings.as_cluster(cluster.attached.name, [node.name for node in cluster.attached.nodes])
        subject = AssessedCluster(spec, (), (cluster.attached.name,), partial(_patch_command, cluster))
        review = await _live_review(cluster, resource, request)
        return RunningDeployment(
            subject, {}, digest_of(resource["spec"]), has_pooler=has_pooler, review=review
        )

    def failure_list(self, spec: ClusterSpec) -> FailureList:
        if spec.system == SYSTEM:
            return FailureList.of_cloudnative(spec)
        attached = self.cluster().attached
        return FailureList(
            nodes=len(attached.nodes), failover_s=attached.outage_s, has_pooler=self.deployment.has_pooler
        )

    def obstacle(self, failure: FailureMode) -> str:
        """Return why a failure cannot be tested on this cluster, or "" if it can.

        A fault that affects anything outside the namespace runs only if the user named it in ``--allow faults=``.
        """
        cluster = self.cluster()
        if len(cluster.spec.nodes) == 1:
            return "no standby could take over from your only instance; assess a copy with --kubernetes"
        for fault in wide_faults(failure):
            if f"faults={fault}" not in cluster.attached.allow:
                return f"it reaches beyond the namespace; add --allow faults={fault} to your outlast attach command"
        excluded = AttachedPlace.exclusion(self, failure, cluster)
        return excluded.reason if excluded else ""

    def configuration_review(self, spec: ClusterSpec) -> tuple[ReviewItem, ...] | None:
        return self.deployment.review


async def _live_review(
    cluster: KubernetesCluster, resource: Mapping[str, Any], request: PlaceRequest
) -> tuple[ReviewItem, ...]:
    resources = [resource]
    for kind in _COMPANIONS:
        try:
            resources += await cluster.kubectl.items(kind)
        except KubectlError as error:
            request.progress(f"the review lacks the {kind.partition('.')[0]}: {error.message}")
    sources = [
        Source(f"{found['kind'].lower()}/{found['metadata']['name']}", json.dumps(found))
        for found in resources
    ]
    items = review_manifest(sources, cluster.section.resource, rto_s=request.rto_s, ignore=request.ignore)
    return tuple(replace(item, line=None) for item in items)


def _patch_command(cluster: KubernetesCluster, fix: Mapping[str, object]) -> tuple[ConfigChange, ...]:
    patch: dict[str, Any] = {}
    for path, value in fix.items():
        if path != REVIEW_KEY:
            *sections, key = path.split(".")
            section = patch
            for name in sections:
                section = section.setdefault(name, {})
            section[key] = value
    if not patch:
        return ()
    command = cluster.kubectl.argv(
        "patch", CLUSTERS, cluster.section.resource, "--type=merge", "-p", json.dumps(patch)
    )
    return (ConfigChange("", "", (f"Set these values in your manifest, or run: {shlex.join(command)}",)),)
