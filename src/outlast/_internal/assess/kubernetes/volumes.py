"""Decides which storage classes give a test copy new, empty volumes, and which volumes may be deleted with it."""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from typing import Any, Final

from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.operators.base import dig

LOG: Final = logging.getLogger("outlast.plugins.kubernetes")

_STATIC: Final = "kubernetes.io/no-provisioner"
_DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"
_LOCATIONS: Final = ("subdir", "pathpattern", "subpathpattern", "sharename", "containername", "foldername")
"""The parameters with which a storage class chooses a volume's directory or share, in lower case."""
_SOURCES: Final = ("frombackup", "datasource", "backingimage")
"""The parameters with which a storage class fills each new volume with existing data, in lower case."""
_OWN_NAME: Final = re.compile(r"\{[^}]*\bpvc?\.?(metadata\.)?(name|uid)\b", re.IGNORECASE)
"""Matches a placeholder for the name of a claim or a volume, such as ``${pvc.metadata.name}``."""


async def provisioning_classes(kubectl: Kubectl) -> dict[str, bool]:
    """Return, for each storage class, whether a claim with a new name gets a new, empty volume.

    "" stands for the default class. Raises KubectlError.
    """
    # Kubernetes binds an unclaimed volume of a class in preference to creating one.
    volumes = await kubectl.items("persistentvolumes")
    with_unclaimed = {
        dig(found, "spec.storageClassName") for found in volumes if not dig(found, "spec.claimRef")
    }
    classes = await kubectl.items("storageclasses")
    provisioned: dict[str, bool] = {}
    for found in classes:
        name = found["metadata"]["name"]
        provisioned[name] = _creates_empty_volumes(found) and name not in with_unclaimed
        if dig(found, "metadata.annotations", {}).get(_DEFAULT_CLASS) == "true":
            provisioned[""] = provisioned[name] and provisioned.get("", True)  # there may be several defaults
    return provisioned


def _creates_empty_volumes(storage_class: Mapping[str, Any]) -> bool:
    parameters = {key.lower(): value for key, value in dig(storage_class, "parameters", {}).items()}
    location = "".join(parameters.get(key, "") for key in _LOCATIONS)
    is_shared = bool(location) and not _OWN_NAME.search(location)
    is_filled = any(map(parameters.get, _SOURCES))
    return storage_class["provisioner"] != _STATIC and not (is_shared or is_filled)


async def settle_reclaim_policies(kubectl: Kubectl, cluster: str) -> list[str]:
    """Have the volumes that were created empty for a Cluster deleted with its namespace, and all others retained.

    Return the names of the volumes that will be deleted. Raises KubectlError.
    """
    released = []
    classes = {found["metadata"]["name"]: found for found in await kubectl.items("storageclasses")}
    for claim in await kubectl.items("persistentvolumeclaims"):
        name = dig(claim, "spec.volumeName")
        volume = await kubectl.find("persistentvolume", name) if name else None
        if volume is None or dig(volume, "spec.claimRef.uid") != claim["metadata"]["uid"]:
            continue
        storage_class = classes.get(dig(claim, "spec.storageClassName"))
        is_empty = storage_class is not None and _creates_empty_volumes(storage_class)
        if not (is_empty and _was_created_for(volume, claim, cluster)):
            await _set_policy(kubectl, volume, "Retain")
            LOG.warning(
                "warning: the volume %s is kept, because it may not have been created empty for the copy",
                name,
            )
            continue
        try:
            await _set_policy(kubectl, volume, "Delete")
        except KubectlError as error:
            if error.failure is not KubectlFailure.FORBIDDEN:
                raise
            LOG.warning(
                "note: the volume %s remains afterwards, because its storage class retains volumes", name
            )
        else:
            released.append(name)
    return released


def _was_created_for(volume: Mapping[str, Any], claim: Mapping[str, Any], cluster: str) -> bool:
    has_unique_name = claim["metadata"]["name"].startswith(f"{cluster}-")
    has_source = dig(claim, "spec.dataSource") or dig(claim, "spec.dataSourceRef")
    # A provisioner names a volume after its claim's UID. Some shorten the UID, or change the prefix.
    is_provisioned = claim["metadata"]["uid"].partition("-")[0] in volume["metadata"]["name"]
    return bool(has_unique_name and is_provisioned and not has_source)


async def _set_policy(kubectl: Kubectl, volume: Mapping[str, Any], policy: str) -> None:
    if dig(volume, "spec.persistentVolumeReclaimPolicy") != policy:
        patch = {"spec": {"persistentVolumeReclaimPolicy": policy}}
        await kubectl.patch("persistentvolume", volume["metadata"]["name"], patch)
