"""A provisioner of local volumes for the test cluster. It behaves like the one that kind installs."""

from __future__ import annotations

import contextlib
import shutil
import threading
from pathlib import Path

from kubernetes.api import Api, Resource, resource

PROVISIONER = "outlast.test/local"
STORAGE_CLASS = "standard"
_VOLUMES = "/api/v1/persistentvolumes"
_SELECTED_NODE = "volume.kubernetes.io/selected-node"
_POLL_S = 1.0


def storage_class() -> Resource:
    default = resource(
        "storage.k8s.io/v1",
        "StorageClass",
        STORAGE_CLASS,
        provisioner=PROVISIONER,
        volumeBindingMode="WaitForFirstConsumer",
    )
    default["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    return default


def provision(api: Api) -> None:
    """Give each scheduled claim a directory on its node, and delete released volumes, until this process is killed."""
    never = threading.Event()
    while not never.wait(_POLL_S):
        with contextlib.suppress(OSError):  # a test may stop the API server
            volumes = {volume["metadata"]["name"]: volume for volume in api.get(_VOLUMES)["items"]}
            for claim in api.get("/api/v1/persistentvolumeclaims")["items"]:
                is_scheduled = _SELECTED_NODE in claim["metadata"].get("annotations", {})
                if is_scheduled and _name_for(claim) not in volumes:
                    api.request("POST", _VOLUMES, _volume(claim, api.folder / "volumes"))
            for name, volume in volumes.items():
                if name.startswith("pvc-") and volume["status"]["phase"] == "Released":
                    shutil.rmtree(volume["spec"]["local"]["path"], ignore_errors=True)
                    api.request("DELETE", f"{_VOLUMES}/{name}")


def _name_for(claim: Resource) -> str:
    return f"pvc-{claim['metadata']['uid']}"


def _volume(claim: Resource, directory: Path) -> Resource:
    path, metadata = directory / _name_for(claim), claim["metadata"]
    path.mkdir(parents=True, exist_ok=True)
    on_node = {
        "key": "kubernetes.io/hostname",
        "operator": "In",
        "values": [metadata["annotations"][_SELECTED_NODE]],
    }
    spec = {
        "capacity": claim["spec"]["resources"]["requests"],
        "accessModes": claim["spec"]["accessModes"],
        "storageClassName": claim["spec"]["storageClassName"],
        "local": {"path": str(path)},
        "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
    }
    volume = resource("v1", "PersistentVolume", _name_for(claim), spec=spec)
    # Without this, Kubernetes tries to delete the volume itself, and marks it as failed.
    volume["metadata"]["annotations"] = {"pv.kubernetes.io/provisioned-by": PROVISIONER}
    return volume
