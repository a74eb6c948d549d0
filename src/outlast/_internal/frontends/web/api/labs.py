"""API routes that show the state of a lab and act on it."""

from __future__ import annotations

import asyncio
from typing import Annotated, Any

from fastapi import APIRouter, Depends
from starlette.exceptions import HTTPException

from outlast._internal.frontends.web import intents
from outlast._internal.frontends.web.api.actions import HubDependency, start
from outlast._internal.frontends.web.api.models import (
    ANSWERS,
    ActionRequest,
    InjectRequest,
    Name,
    SwitchoverRequest,
)
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.shown_view import shown_view

router = APIRouter(prefix="/api/v1/labs")


def _there(lab: Name) -> str:
    if lab not in lookup.labs():
        raise HTTPException(404, f"lab {lab} not found")
    return lab


Lab = Annotated[str, Depends(_there)]


@router.get("")
async def labs() -> dict[str, list[str]]:
    """List the running labs. Temporary labs created by drills come last."""
    return {"labs": list(lookup.labs_to_show())}


@router.get("/{lab}")
async def status(lab: Lab) -> dict[str, Any]:
    """Get a lab's nodes, with some of the fields of ``outlast status --json``."""
    cluster = lookup.attach(lab, lookup.LOOK)
    view = await shown_view(cluster)
    nodes = [
        {"name": node.name, "role": node.role, "state": node.state, "healthy": node.healthy, "timeline": node.timeline,
         "lsn": node.lsn, "lag_bytes": node.lag_bytes, "sync": node.sync}
        for node in view.nodes
    ]  # fmt: skip
    shown = {"lab": lab, "system": cluster.spec.system, "ready": view.ready, "primary": view.primary}
    return {**shown, "writable": view.writable, "nodes": nodes}


@router.get("/{lab}/faults")
async def faults(lab: Lab) -> dict[str, Any]:
    """List every fault, and whether it can be injected into this lab."""
    return {"faults": await asyncio.to_thread(intents.fault_documents, lab)}


@router.post("/{lab}/switchover", responses=ANSWERS)
async def switchover(hub: HubDependency, lab: Lab, body: SwitchoverRequest | None = None) -> Any:
    """Perform a planned switchover."""
    body = body or SwitchoverRequest()
    return await start(hub, await intents.switchover_intent(lab, body.target), body.preview)


@router.post("/{lab}/failover", responses=ANSWERS)
async def failover(hub: HubDependency, lab: Lab, body: SwitchoverRequest | None = None) -> Any:
    """Force a failover by promoting a standby."""
    body = body or SwitchoverRequest()
    return await start(hub, await intents.failover_intent(lab, body.target), body.preview)


@router.post("/{lab}/inject", responses=ANSWERS)
async def inject(hub: HubDependency, lab: Lab, body: InjectRequest) -> Any:
    """Inject a fault. A lasting fault stays active until it is healed."""
    intent = await intents.injection_intent(lab, body.fault, body.on, body.params)
    return await start(hub, intent, body.preview)


@router.post("/{lab}/heal", responses=ANSWERS)
async def heal(hub: HubDependency, lab: Lab, body: ActionRequest | None = None) -> Any:
    """Heal all active faults."""
    return await start(hub, await intents.healing_intent(lab), body is not None and body.preview)
