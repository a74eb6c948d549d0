"""The web application: the page, the login, the event stream and the control API.

Every request must pass the access checks of one ``Guard``. A request for an action, such as injecting a fault, starts
a background job that runs the corresponding ``outlast`` command, and gets the status 202.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator
from importlib.resources import files
from pathlib import Path
from typing import Final, Literal

from fastapi import APIRouter, FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.responses import FileResponse, HTMLResponse, JSONResponse, StreamingResponse
from starlette.exceptions import HTTPException

import outlast
from outlast._internal.base.errors import ClusterError, ConfigError, HostError, OutlastError, UnavailableError
from outlast._internal.frontends.web.api import drills, labs
from outlast._internal.frontends.web.api.actions import HubDependency
from outlast._internal.frontends.web.api.models import Name, SessionRequest
from outlast._internal.frontends.web.guard import Guard, GuardMiddleware
from outlast._internal.frontends.web.hub import Hub
from outlast._internal.lab.hosts.state import run_folder
from outlast._internal.monitoring.page import PAGE_FILES, SHARED_FILES
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.html import page_of

STATIC: Final = Path(str(files("outlast._internal.frontends.web"))) / "static"
_STATIC_FILES: Final = ("live.css", "live.js", "topology.js", "panels.js", "controls.js")
_RUN_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")

pages = APIRouter()


def make_app(guard: Guard) -> FastAPI:
    """Create the application. Every request must pass ``guard``."""
    hub = Hub()

    @contextlib.asynccontextmanager
    async def living(_app: FastAPI) -> AsyncIterator[None]:
        hub.start()
        yield
        await hub.end()

    app = FastAPI(
        title="Outlast",
        version=outlast.__version__,
        description="Monitor labs and inject faults. Authenticate with the header `Authorization: Bearer TOKEN`.",
        openapi_url="/api/v1/openapi.json",
        docs_url=None,  # Disable the API documentation page, which would load scripts from an external site.
        redoc_url=None,
        lifespan=living,
    )
    app.state.hub, app.state.guard = hub, guard
    app.add_middleware(GuardMiddleware, guard=guard)
    app.add_exception_handler(OutlastError, _refused)
    app.add_exception_handler(RequestValidationError, _misspelt)
    app.add_exception_handler(HTTPException, _plain)
    for router in (pages, labs.router, drills.router):
        app.include_router(router)
    return app


@pages.get("/", include_in_schema=False)
async def page() -> Response:
    """The live page."""
    return HTMLResponse((STATIC / "live.html").read_text(encoding="utf-8"))


@pages.get("/static/{name}", include_in_schema=False)
async def static(name: str) -> Response:
    """Serve one of the page's static files."""
    if name in SHARED_FILES:
        return FileResponse(PAGE_FILES / name)
    if name not in _STATIC_FILES:
        return JSONResponse({"error": "file not found"}, 404)
    return FileResponse(STATIC / name)


@pages.post("/api/v1/session", status_code=204)
async def session(request: Request, body: SessionRequest) -> Response:
    """Exchange the token for a session cookie."""
    guard: Guard = request.app.state.guard
    if not guard.admits(body.token):
        return JSONResponse({"error": "invalid token"}, 401)
    response = Response(status_code=204)
    response.set_cookie(guard.cookie, guard.open_session(), httponly=True, samesite="strict", path="/")
    return response


@pages.get("/api/v1/stream", response_class=StreamingResponse)
async def stream(hub: HubDependency, lab: Name | None = None) -> Response:
    """Stream server-sent events: hello first, then history, scene, figures, event, job, labs and runs."""
    return StreamingResponse(
        hub.stream(lab), media_type="text/event-stream", headers={"X-Accel-Buffering": "no"}
    )


@pages.get("/runs/{run}/report", response_class=HTMLResponse)
async def report(run: Name) -> Response:
    """Get a run's HTML report, as written by ``outlast report --html``."""
    folder = run_folder(run)
    if not _RUN_NAME.fullmatch(run) or not (folder / "run.json").is_file():
        return JSONResponse({"error": f"run {run} not found"}, 404)
    text = await asyncio.to_thread(lambda: page_of([(load_run(folder), folder)]))
    # Replace the server's content security policy. The report embeds its own, which allows only the report's script,
    # by its hash.
    return HTMLResponse(text, headers={"Content-Security-Policy": "frame-ancestors 'none'"})


def _error(message: str, hint: str | None = None) -> dict[str, str]:
    """Return the JSON body of an error. It has the key ``hint`` only if there is a hint."""
    return {"error": message} | ({"hint": hint} if hint else {})


def _status_of(error: OutlastError) -> Literal[409, 422, 500]:
    if isinstance(error, ConfigError):
        return 422
    return 409 if isinstance(error, UnavailableError | ClusterError | HostError) else 500


async def _refused(_request: Request, error: Exception) -> Response:
    assert isinstance(error, OutlastError)
    return JSONResponse(_error(error.message, error.hint), _status_of(error))


async def _plain(_request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    return JSONResponse(_error(str(error.detail)), error.status_code)


async def _misspelt(_request: Request, error: Exception) -> Response:
    assert isinstance(error, RequestValidationError)
    first = error.errors()[0]
    where = ".".join(str(part) for part in first["loc"][1:])
    return JSONResponse(_error(f"{where}: {first['msg']}"), 422)
