"""Runs a temporary copy of the user's CloudNativePG cluster in a new namespace, and attaches Outlast to the copy."""

from __future__ import annotations

import contextlib
import json
import logging
import shlex
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from outlast._internal.assess.kubernetes.context import SCRATCH_LABEL
from outlast._internal.assess.kubernetes.fence_probe import fence_namespace
from outlast._internal.assess.kubernetes.isolation import IsolatedResources
from outlast._internal.assess.kubernetes.manifest import UserManifest
from outlast._internal.assess.kubernetes.renaming import unique_name
from outlast._internal.assess.kubernetes.start_up import wait_until_started
from outlast._internal.assess.kubernetes.volumes import settle_reclaim_policies
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.clusters import lookup
from outlast._internal.places.attached.attachment import attach
from outlast._internal.places.attached.platforms import PlatformRequest
from outlast._internal.places.attached.spec import ALL_FAULTS, REBUILDS, SLOT_LOSS, SafetyLimits, as_name
from outlast._internal.places.kubernetes import janitor
from outlast._internal.places.kubernetes.cluster import KubernetesCluster
from outlast._internal.places.kubernetes.discovery.cluster_file import locate
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.operator import CLUSTERS
from outlast._internal.places.kubernetes.operators.base import dig
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.relay_manifest import PUBLIC_IMAGE, RelayPlan

LOG: Final = logging.getLogger("outlast.plugins.kubernetes")

_APPLY_TIMEOUT_S: Final = 60.0
_REMOVAL_TIMEOUT_S: Final = 120.0
_VOLUME_TIMEOUT_S: Final = 20.0
_TEST_POD_DEADLINE_S: Final = 600
_POD_SECURITY: Final = {"pod-security.kubernetes.io/enforce": "privileged"}
"""The label that makes the namespace privileged. Partitions and kills need ephemeral containers with capabilities."""


class ScratchCopy:
    """Creates and removes a temporary copy of the user's cluster, in a namespace of its own.

    The namespace, the Cluster in it and the lab are all called ``name``. If Outlast is killed, a separate clean-up
    process (the janitor) deletes the namespace.

    Args:
        options: The options for ``outlast attach``, including the kubectl context.
        grants: The ``--allow`` values for the faults that affect more than the namespace.
    """

    def __init__(
        self, options: Mapping[str, str], grants: Sequence[str], progress: Callable[[str], None]
    ) -> None:
        self.name = unique_name()
        self._kubectl = Kubectl(options["context"], self.name)
        self._options, self._grants, self._progress = options, grants, progress
        self._undo: list[janitor.Undo] = []
        self._relay = contextlib.AsyncExitStack()

    async def create(self, manifest: UserManifest) -> None:
        """Create the namespace, and have the API server validate the user's own resources. Raises OutlastError."""
        deletion = self._kubectl.argv("delete", "namespace", self.name, "--ignore-not-found", "--wait=false")
        self._undo = [
            janitor.register(f"remove the lab {self.name}", ["rm", "-rf", str(lookup.lab_folder(self.name))]),
            janitor.register(f"delete the namespace {self.name}", deletion),
        ]
        metadata = {"name": self.name, "labels": {SCRATCH_LABEL: "true", **_POD_SECURITY}}
        try:
            await self._kubectl.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        except KubectlError as error:
            if error.failure in (KubectlFailure.FORBIDDEN, KubectlFailure.CONFLICT):
                # Outlast did not create the namespace, so the clean-up must not delete it.
                self._dismiss_janitor()
            raise
        for resource in (manifest.cluster, *manifest.poolers):
            document = {**resource.data, "metadata": {"name": resource.name}}
            if annotations := resource.get("metadata", "annotations"):
                document["metadata"]["annotations"] = annotations
            try:
                await self._apply([document], "--dry-run=server")
            except KubectlError as error:
                if error.failure is not KubectlFailure.OTHER or "failed calling webhook" in error.detail:
                    raise
                detail = error.detail.partition("; if you choose to ignore these errors")[0]
                reason = f"Kubernetes rejects the {resource.kind} {resource.name}: {detail}"
                raise ConfigError(reason, file=resource.file, line=resource.line_of("kind")) from None

    async def fence(self, copy: IsolatedResources) -> str:
        """Fence the empty namespace. Return "" if the fence holds, or else why it may not. Raises OutlastError."""
        admitted = await self._kubectl.create(copy.cluster, "--dry-run=server")
        _refuse_added_plugins(admitted)
        self._progress("testing whether a NetworkPolicy keeps the copy in its namespace")
        instance = {
            "containers": [{"name": "postgres", "image": _image_of(admitted, copy.resources)}],
            "tolerations": dig(admitted, "spec.affinity.tolerations", []),
        }
        plan = RelayPlan(
            pods=[Pod.of({"metadata": {"name": self.name}, "spec": instance})],
            container="postgres",
            image=self._options.get("relay-image", ""),
            python="python3",
            deadline_s=_TEST_POD_DEADLINE_S,
        )
        return await fence_namespace(self._kubectl, plan)

    async def apply(self, manifest: UserManifest, resources: Sequence[dict[str, Any]]) -> None:
        """Apply resources, wait until the operator has started them, and attach to the copy. Raises OutlastError."""
        await self._relay.aclose()
        await self._apply(resources)
        poolers = [pooler.name for pooler in manifest.poolers]
        await wait_until_started(self._kubectl, self.name, poolers, self._progress)
        await settle_reclaim_policies(self._kubectl, self.name)
        await self._attach(manifest)

    async def remove(self) -> None:
        """Delete the namespace and the lab, and warn if the namespace is not gone in time."""
        if not self._undo:
            return
        self._progress(f"deleting the namespace {self.name}")
        await self._relay.aclose()
        shutil.rmtree(lookup.lab_folder(self.name), ignore_errors=True)
        deletion = ("delete", "namespace", self.name, "--ignore-not-found")
        try:
            volumes = await settle_reclaim_policies(self._kubectl, self.name)
            await self._kubectl.run(*deletion, timeout_s=_REMOVAL_TIMEOUT_S)
        except KubectlError as error:
            command = shlex.join(replace(self._kubectl, namespace="").argv(*deletion))
            LOG.warning(
                "warning: the namespace %s is not gone yet: %s\nhint: %s", self.name, error.message, command
            )
        else:
            self._dismiss_janitor()
            await self._await_deletion(volumes)

    async def _await_deletion(self, volumes: Sequence[str]) -> None:
        """Wait for the volumes to be deleted, and warn if their provisioner does not delete them in time."""
        if not volumes:
            return
        names = [f"persistentvolume/{name}" for name in volumes]
        try:
            await self._kubectl.run("wait", "--for=delete", *names, timeout_s=_VOLUME_TIMEOUT_S)
        except KubectlError as error:
            if error.failure is not KubectlFailure.NOT_FOUND:
                LOG.warning("warning: check that the copy's volumes are deleted: %s", ", ".join(volumes))

    def _dismiss_janitor(self) -> None:
        while self._undo:
            self._undo.pop().dismiss()

    async def _apply(self, resources: Sequence[dict[str, Any]], *options: str) -> None:
        listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": resources}).encode()
        await self._kubectl.run("apply", "--filename=-", *options, stdin=listed, timeout_s=_APPLY_TIMEOUT_S)

    async def _attach(self, manifest: UserManifest) -> None:
        """Attach to the copy as the application database's owner, so that per-role and per-database settings apply."""
        options = {**self._options, "secret": f"{self.name}-app"}
        if pooler := manifest.write_pooler:
            options["service"] = pooler.name
        request = PlatformRequest(f"k8s://{self.name}/{self.name}", self.name, options)
        found = await locate(request)
        await self._grant_monitoring(found.user)
        # Each copy has a new name, so the nodes get the names that they have in the user's own cluster.
        nodes = tuple(
            replace(node, name=as_name(manifest.cluster.name + node.host.removeprefix(self.name)))
            for node in found.nodes
        )
        spec = replace(
            found,
            nodes=nodes,
            limits=SafetyLimits(nodes=len(found.nodes)),  # one drain may stop every instance
            kubernetes=replace(found.kubernetes, drain_may_affect=("*",)),
        )
        cluster = await attach(spec, ["load", ALL_FAULTS, REBUILDS, SLOT_LOSS, *self._grants])
        assert isinstance(cluster, KubernetesCluster)
        await self._relay.enter_async_context(cluster.keeping_relay())

    async def _grant_monitoring(self, user: str) -> None:
        """Grant pg_monitor to ``user``, so that Outlast's probes can read the replication status."""
        primary = dig(await self._kubectl.get(CLUSTERS, self.name), "status.currentPrimary")
        psql = ("psql", "-Xq", "--set=ON_ERROR_STOP=1", f"--set=owner={user}")
        statement = b'SET synchronous_commit = local; GRANT pg_monitor TO :"owner";'
        await self._kubectl.run("exec", "-i", primary, "--container=postgres", "--", *psql, stdin=statement)


def _refuse_added_plugins(admitted: Mapping[str, Any]) -> None:
    """Raise UnavailableError if a webhook has given the copy's Cluster a plugin, which might archive its WAL."""
    for plugin in dig(admitted, "spec.plugins", ()):
        if plugin.get("enabled", True):
            raise UnavailableError(
                f"the test cluster adds the plugin {plugin['name']} to the copy, which could then reach production",
                hint="remove it from the operator's INCLUDE_PLUGINS, and restart the operator",
            )


def _image_of(cluster: Mapping[str, Any], resources: Sequence[Mapping[str, Any]]) -> str:
    """Return a Cluster's image, or a public image with Python if only the test cluster's own catalog names it."""
    reference = dig(cluster, "spec.imageCatalogRef", {})
    for found in resources:
        if (found["kind"], found["metadata"]["name"]) == (reference.get("kind"), reference.get("name")):
            for entry in found["spec"]["images"]:
                if dig(entry, "major") == reference["major"]:
                    return str(entry.get("image"))
    return str(dig(cluster, "spec.imageName", PUBLIC_IMAGE))
