"""The fields of a pod that Outlast uses."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, slots=True)
class Pod:
    """A snapshot of a pod.

    Attributes:
        uid: Distinguishes the pod from an earlier or later one with the same name.
        address: The pod's IP address. It is "" before one is assigned and after the pod has ended, when another
            pod may get it.
        node: The Kubernetes node, or "" until the pod is scheduled.
        role: The value of the cluster's role label, or "".
        terminating: Whether the pod's deletion has begun.
        document: The complete object from the API server.
    """

    name: str
    uid: str
    address: str
    node: str
    phase: str
    ready: bool
    role: str
    terminating: bool
    document: Mapping[str, Any] = field(repr=False, compare=False)

    @classmethod
    def of(cls, document: Mapping[str, Any], role_label: str = "") -> Pod:
        """Return the pod that a document of the API server describes."""
        metadata, status = document["metadata"], document.get("status") or {}
        phase = status.get("phase", "Pending")
        conditions = {condition["type"]: condition["status"] for condition in status.get("conditions") or ()}
        has_network = (
            phase not in ("Succeeded", "Failed") and conditions.get("PodReadyToStartContainers") != "False"
        )
        return cls(
            name=metadata["name"],
            uid=metadata.get("uid", ""),
            address=status.get("podIP", "") if has_network else "",
            node=document.get("spec", {}).get("nodeName", ""),
            phase=phase,
            ready=conditions.get("Ready") == "True",
            role=(metadata.get("labels") or {}).get(role_label, ""),
            terminating="deletionTimestamp" in metadata,
            document=document,
        )

    @property
    def labels(self) -> Mapping[str, str]:
        return self.document["metadata"].get("labels") or {}

    def container(self, name: str) -> Mapping[str, Any]:
        """Return the spec of the named container. Fall back to the first container if none has that name."""
        containers: list[Mapping[str, Any]] = self.document["spec"]["containers"]
        return next((container for container in containers if container["name"] == name), containers[0])

    @property
    def waiting_reason(self) -> str:
        """The reason that Kubernetes reports for the pod not running, or "" if it reports none."""
        status = self.document.get("status") or {}
        states = [
            state
            for container in status.get("containerStatuses") or ()
            for state in container["state"].values()
        ]
        unscheduled = [
            condition
            for condition in status.get("conditions") or ()
            if condition["type"] == "PodScheduled" and condition["status"] == "False"
        ]
        told = next((entry for entry in (status, *unscheduled, *states) if entry.get("reason")), {})
        return ": ".join(filter(None, (told.get("reason"), told.get("message"))))
