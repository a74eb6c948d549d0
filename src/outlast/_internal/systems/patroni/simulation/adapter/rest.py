"""Simulates Patroni's REST API. Each request runs Patroni's real handler on the simulated node that receives it."""

from __future__ import annotations

import json
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any, Final

from outlast._internal.systems.patroni.rest import REST_PORT
from outlast._internal.systems.patroni.simulation.adapter.context import Context, nothing
from outlast._internal.systems.patroni.simulation.adapter.sandbox import Sandbox

_REQUEST_S: Final = 0.008


def request(context: Context, node: str, route: str, body: object, timeout_s: float) -> SimpleNamespace:
    """Call a handler such as ``GET_patroni`` on a node. Raises OSError.

    Network partitions do not apply to the requests that the drill itself sends.
    """
    world, clock, caller = context.world, context.clock, context.node
    context.spend(_REQUEST_S)
    deadline = clock.now + timeout_s

    def connects() -> bool:
        return world.network.connects(caller, node, REST_PORT)

    if not world.changes.until(connects, timeout_s):
        raise TimeoutError(f"connection to {node} timed out")
    daemon = context.daemons[node]
    process, api = daemon.process, daemon.api
    if api is None or not process.is_alive:
        raise ConnectionRefusedError(f"{node} refused the connection")
    replies: list[SimpleNamespace] = []

    def serve() -> None:
        replies.append(api.handle(route, json.loads(json.dumps(body))))
        world.changes.notify()

    clock.spawn(process, serve, clock.jitter(_REQUEST_S))
    if not world.changes.until(
        lambda: (replies or not process.is_alive) and connects(), deadline - clock.now
    ):
        raise TimeoutError(f"{node} did not respond")
    if not replies:
        raise ConnectionResetError(f"{node} closed the connection")
    return replies[0]


def client(context: Context) -> object:
    """Return a stand-in for Patroni's HTTP client, ``PatroniRequest``, which uses the simulated network."""

    def call(
        member: Any, method: str = "GET", endpoint: str = "", data: object = None, **limits: int
    ) -> object:
        route = f"{method.upper()}_{(endpoint or 'patroni').lstrip('/')}"
        timeout_s = limits["timeout"] * (1 + limits.get("retries", 0))
        return request(context, context.host_of(member.api_url), route, data, timeout_s)

    return context.checked(call)


def connect(sandbox: Sandbox, context: Context) -> None:
    """Replace Patroni's HTTP server with a stand-in that calls the request handlers directly, without sockets."""
    api = sandbox.load("patroni.api")

    class DirectHandler(api.RestApiHandler):  # type: ignore[misc,name-defined]
        def __init__(self, server: object, body: object) -> None:
            self.server, self._body = server, body
            self.reply = SimpleNamespace()

        def _read_json_content(self, **_options: object) -> object:
            return self._body

        def write_response(
            self, status: int, body: str = "", headers: Mapping[str, str] | None = None, **_options: object
        ) -> None:
            self.reply = SimpleNamespace(status=int(status), data=body.encode(), headers=headers or {})

        _write_status_code_only = send_error = write_response

    class RestApiServer:
        query = api.RestApiServer.query
        reload_config = wait = staticmethod(nothing)

        def __init__(self, patroni: object, config: Mapping[str, str]) -> None:
            self.patroni = patroni
            self.connection_string = f"http://{config['connect_address']}/patroni"

        def start(self) -> None:
            context.daemons[context.node].api = self

        def shutdown(self) -> None:
            context.daemons[context.node].api = None

        def check_access(self, *_handler: object, **_options: object) -> bool:
            return True

        def handle(self, route: str, body: object) -> SimpleNamespace:
            handler = DirectHandler(self, body)
            try:
                getattr(handler, f"do_{route}")()
            except context.expected as error:
                handler.write_response(500, repr(error))
            return handler.reply

    api.RestApiServer = RestApiServer
