"""Which volumes a copy may get, and which are deleted with it, on a real API server."""

from __future__ import annotations

import pytest
from kubernetes.api import CONTEXT, resource

from outlast._internal.assess.kubernetes.volumes import provisioning_classes, settle_reclaim_policies
from outlast._internal.places.kubernetes.kubectl import Kubectl

VOLUMES = "/api/v1/persistentvolumes"
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
SIZE = {"storage": "1Gi"}


@pytest.fixture
def kubectl(api_server, namespace, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(api_server.admin))
    return Kubectl(CONTEXT, namespace)


def storage_class(name, **parameters):
    return resource(
        "storage.k8s.io/v1", "StorageClass", name, provisioner="example.com/nfs", parameters=parameters
    )


def volume(name, **spec):
    spec |= {"capacity": SIZE, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/nowhere"}}
    return resource("v1", "PersistentVolume", name, spec=spec)


async def test_a_class_that_may_hand_out_existing_data_is_not_used(kubectl, created):
    created(CLASSES, storage_class("plain"))
    created(CLASSES, storage_class("by-claim", subDir="${pvc.metadata.name}"))
    created(CLASSES, storage_class("by-template", pathPattern="{{ .PVC.Namespace }}/{{ .PVC.Name }}"))
    created(CLASSES, storage_class("by-label", pathPattern="${.PVC.labels.name}"))
    created(CLASSES, storage_class("fixed", subDir="postgres"))
    created(CLASSES, storage_class("unfilled", fromBackup=""))
    created(CLASSES, storage_class("filled", fromBackup="s3://backups?volume=shop-1"))
    created(CLASSES, storage_class("stocked"))
    created(VOLUMES, volume("restored", storageClassName="stocked"))
    provisioned = await provisioning_classes(kubectl)
    avoided = {name for name, is_new in provisioned.items() if not is_new}
    assert avoided == {"by-label", "filled", "fixed", "stocked"}


async def test_only_a_volume_that_was_created_empty_for_the_copy_is_deleted(api_server, kubectl, created):
    def bound(claim, policy, name="pvc-{uid}", **changes):
        claims = kubectl.path("persistentvolumeclaims")
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": SIZE},
            "storageClassName": "plain",
        }
        metadata = created(claims, resource("v1", "PersistentVolumeClaim", claim, spec=spec | changes))[
            "metadata"
        ]
        reference = {key: metadata[key] for key in ("namespace", "name", "uid")}
        name = name.format(**reference)
        created(VOLUMES, volume(name, claimRef=reference, persistentVolumeReclaimPolicy=policy))
        api_server.request("PATCH", f"{claims}/{claim}", {"spec": {"volumeName": name}})
        return name

    created(CLASSES, storage_class("plain"))
    created(CLASSES, storage_class("fixed", subDir="postgres"))
    own = bound("copy-1", "Retain")
    others = [
        bound("shop-1", "Retain"),
        bound("copy-2", "Delete", "existing"),
        bound("copy-3", "Delete", storageClassName="fixed"),
        bound("copy-4", "Retain", dataSource={"kind": "PersistentVolumeClaim", "name": "shop-1"}),
    ]
    assert await settle_reclaim_policies(kubectl, "copy") == [own]
    for name in (own, *others):
        policy = api_server.get(f"{VOLUMES}/{name}")["spec"]["persistentVolumeReclaimPolicy"]
        assert policy == ("Delete" if name == own else "Retain"), name
