"""Cordons Kubernetes nodes. Any Outlast process can lift Outlast's cordons, but none lifts anyone else's.

One patch makes the node unschedulable and adds a mark: an annotation with a random ID for this cordon. To lift the
cordon, Outlast checks that the node still has that mark, and then removes both in one patch. While a cordon is
held, its heartbeat annotation keeps changing. Outlast on another machine can therefore distinguish a cordon that is
in use from one that a dead process left behind.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import secrets
import sys
from collections.abc import Mapping
from typing import Any, Final

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.base.errors import HostError
from outlast._internal.places.kubernetes import janitor
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure

LABEL: Final = "outlast-cordon"
"""The label on a node that Outlast has cordoned. Its value is the namespace of the database."""
MARK: Final = "outlast-cordon-id"
HEARTBEAT: Final = "outlast-cordon-heartbeat"
HEARTBEAT_S: Final = 5.0
SILENCE_S: Final = 3 * HEARTBEAT_S
ATTEMPTS: Final = 5
FIELD_MANAGER: Final = "outlast"

_HELD: Final[dict[str, tuple[janitor.Undo, asyncio.Task[None]]]] = {}
"""The undo command and the heartbeat task of each cordon that this process holds, by the ID from ``new_mark``."""


def new_mark() -> str:
    """Return an identifier for one cordon."""
    return secrets.token_hex(8)


async def is_cordoned(kubectl: Kubectl, machine: str) -> bool:
    """Return whether a node is unschedulable. Raises KubectlError."""
    return bool((await kubectl.get("node", machine))["spec"].get("unschedulable"))


async def check_allowed(kubectl: Kubectl, machine: str) -> None:
    """Raise KubectlError unless the API server would accept a cordon. Changes nothing."""
    await kubectl.run("patch", "node", machine, '--patch={"spec":{"unschedulable":true}}', "--dry-run=server")


async def cordon(kubectl: Kubectl, machine: str, mark: str) -> None:
    """Cordon a node, unless it is cordoned already. Raises KubectlError and HostError."""
    undo = janitor.register(
        f"uncordon {machine}",
        [
            sys.executable,
            "-P",
            "-m",
            f"{__package__}.uncordon",
            kubectl.context,
            kubectl.namespace,
            machine,
            mark,
        ],
    )
    _HELD[mark] = undo, asyncio.create_task(_beat(kubectl, machine, mark), name="heartbeat")
    for attempts_left in reversed(range(ATTEMPTS)):
        node = await kubectl.get("node", machine)
        if node["spec"].get("unschedulable"):
            return
        metadata = {
            # makes the patch fail if the node has changed since it was read, for example by another cordon
            "resourceVersion": node["metadata"]["resourceVersion"],
            "labels": {LABEL: kubectl.namespace},
            "annotations": {MARK: mark, HEARTBEAT: "0"},
        }
        try:
            await kubectl.run(
                *_patching(machine, {"metadata": metadata, "spec": {"unschedulable": True}}, "merge")
            )
            return
        except KubectlError as error:
            if error.failure is not KubectlFailure.CONFLICT or not attempts_left:
                raise


async def uncordon(kubectl: Kubectl, machine: str, mark: str) -> None:
    """Lift the cordon whose ID is ``mark``, if the node still has it.

    Raises KubectlError if that fails. The undo command that ``cordon`` registered with Outlast's cleanup process
    (the janitor) then stays registered, and runs when Outlast exits.
    """
    if mark in _HELD:
        _HELD[mark][1].cancel()
    for attempts_left in reversed(range(ATTEMPTS)):
        if not (node := await _with_mark(kubectl, machine, mark)):
            break
        try:
            await kubectl.run(*_patching(machine, _release(node), "merge"))
            break
        except KubectlError as error:
            if error.failure not in (KubectlFailure.CONFLICT, KubectlFailure.NOT_FOUND) or not attempts_left:
                raise
    if mark in _HELD:
        _HELD.pop(mark)[0].dismiss()


async def uncordon_abandoned(kubectl: Kubectl) -> list[str]:
    """Lift the cordons of dead Outlast processes that tested this namespace, and return the nodes' names.

    Raises HostError if a cordon is still in use, and KubectlError if a request fails.
    """
    nodes = await _marked(kubectl)
    beats = {_annotation(node, MARK): _annotation(node, HEARTBEAT) for node in nodes}
    deadline = deadline_ns(SILENCE_S)
    while nodes and now_ns() < deadline:
        await asyncio.sleep(HEARTBEAT_S / 2)
        nodes = await _marked(kubectl)
        for node in nodes:
            if beats.get(_annotation(node, MARK)) != _annotation(node, HEARTBEAT):
                raise HostError(f"another Outlast process is draining the node {node['metadata']['name']}")
    for node in nodes:
        await uncordon(kubectl, node["metadata"]["name"], _annotation(node, MARK))
    return [node["metadata"]["name"] for node in nodes if _is_by_outlast(node)]


async def _beat(kubectl: Kubectl, machine: str, mark: str) -> None:
    while True:
        await asyncio.sleep(HEARTBEAT_S)
        beat = {"op": "add", "path": f"/metadata/annotations/{HEARTBEAT}", "value": str(now_ns())}
        # Errors are harmless: either the node does not have this cordon's ID, or the next heartbeat tries again.
        with contextlib.suppress(KubectlError):
            await kubectl.run(*_patching(machine, [_has(mark), beat], "json"))


async def _with_mark(kubectl: Kubectl, machine: str, mark: str) -> dict[str, Any] | None:
    """Return the node if it is annotated with the cordon ID ``mark``, otherwise None.

    The result is also None if the node no longer exists, because an autoscaler may have removed it.
    """
    try:
        node = await kubectl.raw("get", f"/api/v1/nodes/{machine}")
    except KubectlError as error:
        if error.failure is KubectlFailure.NOT_FOUND:
            return None
        raise
    return node if _annotation(node, MARK) == mark else None


async def _marked(kubectl: Kubectl) -> list[dict[str, Any]]:
    return await kubectl.items("nodes", f"{LABEL}={kubectl.namespace}", "--show-managed-fields")


def _annotation(node: Mapping[str, Any], key: str) -> str:
    return str(node["metadata"].get("annotations", {}).get(key, ""))


def _is_by_outlast(node: Mapping[str, Any]) -> bool:
    """Return whether the cordon is still Outlast's. Someone else may have lifted it and cordoned the node again."""
    return not any(
        entry["manager"] != FIELD_MANAGER and "f:unschedulable" in entry.get("fieldsV1", {}).get("f:spec", {})
        for entry in node["metadata"].get("managedFields", ())
    )


def _has(mark: str) -> dict[str, Any]:
    return {"op": "test", "path": f"/metadata/annotations/{MARK}", "value": mark}


def _release(node: Mapping[str, Any]) -> dict[str, Any]:
    """Return the patch that removes Outlast's label and annotations, and the cordon too if it is still Outlast's.

    The patch fails if the node has changed since it was read.
    """
    metadata = {
        "resourceVersion": node["metadata"]["resourceVersion"],
        "labels": {LABEL: None},
        "annotations": {MARK: None, HEARTBEAT: None},
    }
    return {"metadata": metadata, "spec": {"unschedulable": None} if _is_by_outlast(node) else {}}


def _patching(machine: str, patch: object, how: str) -> list[str]:
    return [
        "patch",
        "node",
        machine,
        f"--type={how}",
        f"--patch={json.dumps(patch)}",
        f"--field-manager={FIELD_MANAGER}",
    ]
