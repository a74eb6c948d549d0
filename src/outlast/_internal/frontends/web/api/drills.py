"""API routes for drills, this server's jobs and stored runs."""

from __future__ import annotations

import asyncio
from typing import Any

from fastapi import APIRouter
from fastapi.responses import JSONResponse

from outlast._internal.base.config import drill_suites, preset_names
from outlast._internal.frontends.web import intents
from outlast._internal.frontends.web.api.actions import HubDependency, start
from outlast._internal.frontends.web.api.models import ANSWERS, DrillRequest, Name

router = APIRouter(prefix="/api/v1")


@router.get("/drills")
async def drills() -> dict[str, Any]:
    """List the drills by suite, and the presets that they can run on."""
    return {"suites": drill_suites(), "presets": list(preset_names())}


@router.post("/drills", responses=ANSWERS)
async def drill(hub: HubDependency, body: DrillRequest) -> Any:
    """Start a drill."""
    intent = await asyncio.to_thread(
        intents.drill_intent, body.drill, body.lab, body.system, body.sets, body.seed
    )
    return await start(hub, intent, body.preview)


@router.get("/jobs")
async def jobs(hub: HubDependency) -> dict[str, list[Any]]:
    """List the running and recent commands that this server started."""
    return {"jobs": [job.document() for job in hub.jobs.all()]}


@router.get("/jobs/{job}", responses={404: {}})
async def job(hub: HubDependency, job: Name) -> JSONResponse:
    """Get one job."""
    command = hub.jobs.job(job)
    if command is None:
        return JSONResponse({"error": f"job {job} not found"}, 404)
    return JSONResponse(command.document())


@router.post("/jobs/{job}/stop", status_code=202, responses={404: {}})
async def stop(hub: HubDependency, job: Name) -> JSONResponse:
    """Stop a job. It heals its faults and removes any lab that it created."""
    if not hub.jobs.stop(job):
        return JSONResponse({"error": f"job {job} is not running"}, 404)
    return JSONResponse({"stopping": job}, 202)


@router.get("/runs")
async def runs(hub: HubDependency) -> dict[str, list[Any]]:
    """List the most recent runs."""
    return {"runs": await asyncio.to_thread(hub.runs.newest)}
