"""The REST API's routes, tokens and errors. Every response is JSON, and an error has the form {"error", "hint"}.

A token is a JSON Web Token (RFC 7519) that is valid for one hour. It is signed with a secret that only the
Pgpool-II instance's host has.
"""

from __future__ import annotations

import hmac
import time
from collections.abc import Awaitable, Callable
from dataclasses import asdict, dataclass, field
from functools import wraps
from http import HTTPStatus
from ipaddress import IPv4Network
from typing import Annotated, Any, Final

import jwt
from fastapi import Depends, FastAPI, Path, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse
from fastapi.security import HTTPAuthorizationCredentials, HTTPBearer
from starlette.exceptions import HTTPException

from outlast._internal.systems.pgpool.rest.balancer import ApiError, Backend, Balancer
from outlast._internal.systems.pgpool.rest.bodies import (
    BackendNode,
    Done,
    Error,
    HealthStats,
    LoginCredentials,
    Nodes,
    Processes,
    Status,
    Stop,
    Token,
    Watchdog,
    WatchdogMembers,
)
from outlast._internal.systems.pgpool.rest.without_token import pgbalancer_form, refusal

PREFIX: Final = "/api/v1"
ALGORITHM: Final = "HS256"
TOKEN_S: Final = 3600
BODY_BYTES_MAX: Final = 65536
NODES_MAX: Final = 128
_ANONYMOUS: Final = ""
_BEARER: Final = HTTPBearer(auto_error=False, description="The token returned by POST auth/login.")


@dataclass(frozen=True, slots=True)
class Login:
    """The credentials of the API's user, and the ``secret`` with which tokens are signed.

    Attributes:
        lab_network: The lab's network if programs on this machine need no token, and otherwise None.
    """

    user: str
    password: str = field(repr=False)
    secret: str = field(repr=False)
    lab_network: IPv4Network | None = None


_ERRORS: Final = (
    400,
    401,
    404,
    405,
    409,
    413,
    422,
    501,
    502,
    503,
    504,
)  # 500 is not listed, because it would indicate a bug in Outlast
_RESPONSES: Final[dict[int | str, dict[str, Any]]] = {
    code: {"model": Error, "description": HTTPStatus(code).phrase} for code in _ERRORS
}
NodeId = Annotated[int, Path(ge=0, lt=NODES_MAX, description="The backend's node ID.")]


def make_app(balancer: Balancer, login: Login) -> FastAPI:
    """Return the REST API application for one Pgpool-II instance."""
    app = FastAPI(
        title=f"Balancer {balancer.name}",
        version="1",
        description="A REST API for Pgpool-II. Each operation runs on the real instance and is verified on the "
        "servers.",
        docs_url=None,  # the documentation pages would load scripts from other sites
        redoc_url=None,
        responses=_RESPONSES,
    )
    app.state.balancer = balancer
    app.state.login = login
    _add_routes(app)
    app.add_exception_handler(ApiError, _on_api_error)
    app.add_exception_handler(RequestValidationError, _on_bad_request)
    app.add_exception_handler(HTTPException, _on_http_error)
    app.add_exception_handler(Exception, _on_our_fault)

    @app.middleware("http")
    async def bounded(request: Request, call_next: Any) -> Any:
        if request.scope["path"].startswith(f"{PREFIX}/watchdog/"):
            return await call_next(request)  # bctl sends a chunked body here, which is never read
        length = request.headers.get("content-length", "0")
        if "transfer-encoding" in request.headers or not length.isdecimal() or int(length) > BODY_BYTES_MAX:
            return _error(
                413,
                f"the request body must have a Content-Length header and be at most {BODY_BYTES_MAX} bytes",
            )
        return await call_next(request)

    return app


def _signed_in(
    request: Request, given: Annotated[HTTPAuthorizationCredentials | None, Depends(_BEARER)]
) -> str:
    """Return the user that a valid token names, or ``_ANONYMOUS`` if none is needed. Raises ApiError 401."""
    login: Login = request.app.state.login
    if given is None:
        message = "missing token"
        if login.lab_network is not None:
            reason = refusal(request, login.lab_network)
            if reason is None:
                return _ANONYMOUS
            message += f", and {reason}"
        raise ApiError(
            401,
            message,
            f"get a token from POST {PREFIX}/auth/login and send it in the Authorization: Bearer header",
        )
    try:
        claims = jwt.decode(given.credentials, signing_key(login.secret), options={"require": ["exp", "sub"]})
    except jwt.ExpiredSignatureError:
        raise ApiError(
            401, "the token has expired", f"get a new token from POST {PREFIX}/auth/login"
        ) from None
    except jwt.InvalidTokenError:
        raise ApiError(
            401, "the token is not valid for this balancer", f"get a new token from POST {PREFIX}/auth/login"
        ) from None
    return str(claims["sub"])


SignedIn = Annotated[str, Depends(_signed_in)]


def _balancer(request: Request) -> Balancer:
    balancer: Balancer = request.app.state.balancer
    return balancer


Asked = Annotated[Balancer, Depends(_balancer)]


async def sign_in(request: Request, given: LoginCredentials) -> Token:
    """Log in and return a token. ``outlast credentials`` prints the user name and password."""
    login: Login = request.app.state.login
    right_user = hmac.compare_digest(given.username.encode(), login.user.encode())
    right_password = hmac.compare_digest(given.password.encode(), login.password.encode())
    if not (right_user and right_password):
        raise ApiError(
            401,
            "invalid user name or password",
            "run `outlast credentials` to see the user name and password",
        )
    now = int(time.time())
    claims = {"sub": login.user, "iat": now, "exp": now + TOKEN_S}
    return Token(access_token=jwt.encode(claims, signing_key(login.secret)), expires_in=TOKEN_S)


async def status(_user: SignedIn, balancer: Asked) -> Status:
    """Return the status of the balancer and its nodes. ``running`` is false if Pgpool-II is not responding."""
    try:
        backends = await balancer.backends()
        settings, processes = await balancer.settings(), await balancer.processes()
    except ApiError as error:
        if error.status != 503:
            raise
        return Status(
            balancer=balancer.name,
            running=False,
            primary=None,
            nodes=[],
            processes=None,
            load_balance_mode=None,
            version=balancer.version,
        )
    pids = {process.get("PID", str(at)) for at, process in enumerate(processes)}
    serving = {process["PID"] for process in processes if process.get("Connected") == "1"}
    return Status(
        balancer=balancer.name,
        running=True,
        primary=_primary(backends),
        nodes=[_node(backend) for backend in backends],
        processes=len(pids),
        load_balance_mode=settings.get("load_balance_mode"),
        version=balancer.version,
        uptime=await balancer.uptime_s(),
        connections=len(serving),
    )


async def health_stats(_user: SignedIn, balancer: Asked) -> HealthStats:
    """Return health check statistics for each node."""
    return HealthStats(nodes=await balancer.health_stats())


async def nodes(_user: SignedIn, balancer: Asked) -> Nodes:
    """Return all nodes."""
    return Nodes(nodes=[_node(backend) for backend in await balancer.backends()])


async def node(_user: SignedIn, balancer: Asked, node_id: NodeId) -> BackendNode:
    """Return one node."""
    return _node(await balancer.backend(node_id))


async def attach(_user: SignedIn, balancer: Asked, node_id: NodeId) -> Done:
    """Attach a node, so that Pgpool-II routes clients to it again. Returns when the node is attached."""
    return await _done(balancer, "attach", node_id, await balancer.attach(node_id))


async def detach(_user: SignedIn, balancer: Asked, node_id: NodeId) -> Done:
    """Detach a node. Detaching the primary triggers a failover, and returns when there is a single new primary."""
    return await _done(balancer, "detach", node_id, await balancer.detach(node_id))


async def recovery(_user: SignedIn, balancer: Asked, node_id: NodeId) -> Done:
    """Detach a node and rebuild it from the primary with online recovery. Returns when it is attached again."""
    await balancer.recover(node_id)
    return await _done(balancer, "recovery", node_id, True)


async def promote(_user: SignedIn, balancer: Asked, node_id: NodeId) -> Done:
    """Promote a node. Returns when it is the only node that accepts writes."""
    took_s = await balancer.promote(node_id)
    return await _done(balancer, "promote", node_id, True, took_s)


async def stop(_user: SignedIn, balancer: Asked, how: Stop | None = None) -> Done:
    """Stop Pgpool-II. The REST API keeps running."""
    await balancer.stop((how or Stop()).mode)
    return Done(done="stop", changed=True)


async def reload(_user: SignedIn, balancer: Asked) -> Done:
    """Reload the Pgpool-II configuration."""
    await balancer.reload()
    return Done(done="reload", changed=True)


async def rotate_log(_user: SignedIn, balancer: Asked) -> Done:
    """Rotate the Pgpool-II log file."""
    return Done(done="logrotate", changed=True, old_log=await balancer.rotate_log())


async def processes(_user: SignedIn, balancer: Asked) -> Processes:
    """List the Pgpool-II child processes that serve clients."""
    return Processes(processes=list(await balancer.processes()))


async def invalidate_cache(_user: SignedIn, balancer: Asked) -> Done:
    """Clear the query cache, if it is enabled. This restarts Pgpool-II and terminates all sessions."""
    return Done(done="invalidate", changed=await balancer.invalidate_cache())


async def watchdog_info(_user: SignedIn, balancer: Asked) -> WatchdogMembers:
    """Return the state of the watchdog and of each of its members."""
    info = await balancer.watchdog()
    if info is None:
        return WatchdogMembers(enabled=False, info={}, members=[])
    return WatchdogMembers(enabled=True, info=info.cluster, members=list(info.members))


async def watchdog_status(_user: SignedIn, balancer: Asked) -> Watchdog:
    """Return whether the watchdog is enabled, and its current state."""
    info = await balancer.watchdog()
    return Watchdog(enabled=info is not None, info=info.cluster if info else {})


async def watchdog_start(_user: SignedIn, balancer: Asked) -> Done:
    """Restart Pgpool-II with the watchdog enabled. This terminates all sessions."""
    return Done(done="watchdog start", changed=await balancer.switch_watchdog(True))


async def watchdog_stop(_user: SignedIn, balancer: Asked) -> Done:
    """Restart Pgpool-II with the watchdog disabled. This terminates all sessions.

    If the cluster has other balancers, this one no longer performs failovers.
    """
    return Done(done="watchdog stop", changed=await balancer.switch_watchdog(False))


_ROUTES: Final = (
    ("POST", "/auth/login", sign_in),
    ("GET", "/status", status),
    ("GET", "/health/stats", health_stats),
    ("GET", "/nodes", nodes),
    ("GET", "/nodes/{node_id}", node),
    ("POST", "/nodes/{node_id}/attach", attach),
    ("POST", "/nodes/{node_id}/detach", detach),
    ("POST", "/nodes/{node_id}/recovery", recovery),
    ("POST", "/nodes/{node_id}/promote", promote),
    ("POST", "/control/stop", stop),
    ("POST", "/control/reload", reload),
    ("POST", "/control/logrotate", rotate_log),
    ("GET", "/processes", processes),
    ("POST", "/cache/invalidate", invalidate_cache),
    ("GET", "/watchdog/info", watchdog_info),
    ("GET", "/watchdog/status", watchdog_status),
    ("POST", "/watchdog/start", watchdog_start),
    ("POST", "/watchdog/stop", watchdog_stop),
)


def _add_routes(app: FastAPI) -> None:
    for method, path, handler in _ROUTES:
        app.add_api_route(PREFIX + path, _in_clients_form(handler), methods=[method])


def _in_clients_form(handler: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    """Wrap a handler, so that a request without a token gets its response in pgBalancer's form."""

    @wraps(handler)
    async def respond(**arguments: Any) -> Any:
        body = await handler(**arguments)
        if arguments.get("_user") == _ANONYMOUS:
            return JSONResponse(pgbalancer_form(body))
        return body

    return respond


async def _done(
    balancer: Balancer, what: str, node_id: int, changed: bool, took_s: float | None = None
) -> Done:
    backends = await balancer.backends()
    here = next((backend for backend in backends if backend.pool.number == node_id), None)
    return Done(
        done=what,
        changed=changed,
        primary=_primary(backends),
        took_s=took_s,
        node=None if here is None else _node(here),
    )


def _primary(backends: tuple[Backend, ...]) -> int | None:
    writable = [backend.pool.number for backend in backends if backend.server.writable]
    return writable[0] if len(writable) == 1 else None


def _node(backend: Backend) -> BackendNode:
    pool = backend.pool
    return BackendNode(
        id=pool.number,
        name=backend.name,
        address=pool.address,
        port=pool.port,
        status=pool.status,
        attached=pool.attached,
        role=pool.role,
        weight=pool.weight,
        lag_bytes=pool.lag_bytes,
        **asdict(backend.server),
    )


def _error(status: int, message: str, hint: str | None = None) -> JSONResponse:
    headers = {"WWW-Authenticate": "Bearer"} if status == 401 else None
    document = {"error": message} | ({"hint": hint} if hint else {})
    return JSONResponse(document, status, headers)


async def _on_api_error(_request: Request, error: Exception) -> JSONResponse:
    assert isinstance(error, ApiError)
    return _error(error.status, error.message, error.hint)


async def _on_bad_request(_request: Request, error: Exception) -> JSONResponse:
    """Report what is wrong with a request without quoting its content, which may include a password."""
    assert isinstance(error, RequestValidationError)
    mistakes = error.errors()
    message = "; ".join(
        f"{'.'.join(str(part) for part in mistake['loc'])}: {mistake['msg']}" for mistake in mistakes
    )
    is_no_json = any(mistake["type"] == "json_invalid" for mistake in mistakes)
    return _error(400 if is_no_json else 422, message)


async def _on_http_error(_request: Request, error: Exception) -> JSONResponse:
    assert isinstance(error, HTTPException)
    answer = _error(error.status_code, error.detail)
    answer.headers.update(error.headers or {})
    return answer


async def _on_our_fault(_request: Request, error: Exception) -> JSONResponse:
    return _error(
        500, f"internal server error: {type(error).__name__}", "see log/rest.log on the balancer's host"
    )


def signing_key(secret: str) -> jwt.Key:
    """Return the key that signs tokens. It accepts only those of ``ALGORITHM``."""
    return jwt.Key.from_secret(secret, ALGORITHM)
