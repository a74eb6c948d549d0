"""Connects Patroni's etcd client to the simulated etcd.

It replaces the HTTP layer, so Patroni's own code for retries, for switching between etcd members and for the watch
cache still runs.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any, Final

import etcd
import urllib3

from outlast._internal.systems.etcd.member import CLIENT_PORT
from outlast._internal.systems.patroni.simulation.adapter.context import Context, nothing
from outlast._internal.systems.patroni.simulation.adapter.sandbox import Sandbox, stand_in
from outlast._internal.systems.patroni.simulation.model.etcd import LeaseNotFoundError, Message

_REQUEST_S: Final = 0.004
_LOCAL_PATHS: Final = ("/version", "/cluster/member/list", "/kv/range", "/watch")
"""An etcd member serves these paths even without a leader."""
_LEASE_NOT_FOUND: Final[Message] = {"error": "etcdserver: requested lease not found", "code": 5}


class _WatchInterrupter:
    """A stand-in for Patroni's ``Interrupter``.

    Patroni 4.1.6 and later use that class to end an etcd watch, instead of closing the watch's socket.
    """

    def __init__(self) -> None:
        self._is_set = False
        self.close_watch: Callable[[], object] = nothing

    def interrupt(self) -> None:
        self._is_set = True
        self.close_watch()

    def clear(self) -> None:
        self._is_set, self.close_watch = False, nothing

    def is_set(self) -> bool:
        return self._is_set

    def armed(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()


class WatchResponse:
    """A stand-in for the HTTP response and the socket of an etcd watch.

    Events are delivered straight to Patroni's cache, which saves a task switch.
    """

    def __init__(self, context: Context, client: Any, member: str, revision: int) -> None:
        self._world = context.world
        self._cache = client._kv_cache
        # Patroni's TCP keepalive detects a dead connection after ttl seconds.
        self._timeout_s = client._etcd3.ttl
        self._term = 0
        self._watch = self._world.etcd.watch(context.clock.current.process, member, revision, self._deliver)
        self._is_closed = False
        self.connection = self.sock = self
        if (interrupter := getattr(self._cache, "_watch_interrupter", None)) is not None:
            interrupter.close_watch = self.close
            if interrupter.is_set():
                self.close()

    def _deliver(self, event: Message) -> None:
        store = self._world.etcd
        if self._term == store.term:
            self._cache._process_event(event)
        else:
            self._term = store.term
            header = store.header(self._watch.member.host)
            self._cache._process_message({"result": {"header": header, "events": [event]}})

    def messages(self) -> Iterator[Message]:
        """Block until the watch's connection ends, then raise ConnectionResetError."""
        world, watch = self._world, self._watch

        def is_cut() -> bool:
            return not world.network.connects(watch.client.host, watch.member.host, CLIENT_PORT)

        while not self._is_closed and (watch.member.is_alive or is_cut()):
            if not is_cut():
                world.changes.until(lambda: self._is_closed or not watch.member.is_alive or is_cut())
            elif not world.changes.until(lambda: self._is_closed or not is_cut(), self._timeout_s):
                break
        raise ConnectionResetError("the etcd watch was closed")

    def close(self, *_how: object) -> None:
        """End the watch."""
        self._is_closed = True
        self._world.etcd.watches = [watch for watch in self._world.etcd.watches if watch is not self._watch]
        self._world.changes.notify()

    shutdown = release_conn = close


class EtcdPool:
    """Replaces the ``urllib3.PoolManager`` of one etcd client."""

    def __init__(self, context: Context, client: Any) -> None:
        self._context = context
        self._client = client
        self._connected: str | None = None
        self._url = ""
        self._term = 0
        self.connection_pool_kw: dict[str, object] = {}
        self.urlopen = context.checked(self._urlopen)

    def clear(self) -> None:
        """Close all connections."""
        self._connected = None

    def is_healthy(self) -> bool:
        """Return whether the client has a connection to a member that would answer at once."""
        world, client, member = self._context.world, self._client, self._connected or ""
        return (
            member in world.etcd.serving
            and world.etcd.term == self._term
            and client._base_uri == self._url
            and not client._update_machines_cache
            and world.network.connects(self._context.node, member, CLIENT_PORT)
        )

    def call_directly(self, path: str, request: Message) -> Message | None:
        """Execute a request without HTTP or JSON. Return None if the caller must fall back to the HTTP path."""
        self._context.spend(_REQUEST_S)
        if not self.is_healthy():
            return None
        store, path, member = self._context.world.etcd, path.removeprefix("/v3"), self._connected or ""
        try:
            reply = store.read(member) if path == "/kv/range" else store.execute(path, request)
        except LeaseNotFoundError:
            return None
        request.pop("retry", None)
        return reply

    def _urlopen(self, _method: str, url: str, *, timeout: Any, retries: int, **options: Any) -> object:
        context = self._context
        store, member = context.world.etcd, context.host_of(url)
        base, port, path = url.partition(f":{CLIENT_PORT}")
        path = path.removeprefix("/v3beta").removeprefix("/v3")
        context.spend(_REQUEST_S)
        self._wait_for(member, timeout, retries, needs_leader=path not in _LOCAL_PATHS)
        request = json.loads(options.get("body", "{}"))
        if path == "/watch":
            return WatchResponse(context, self._client, member, request["create_request"]["start_revision"])
        self._connected, self._url, status = member, base + port, 200
        reply: Message
        if path == "/version":
            reply = {"etcdserver": "3.5.0", "etcdcluster": "3.5.0"}
        elif path == "/cluster/member/list":
            reply = {"members": [{"clientURLs": [url]} for url in self._client._config["hosts"]]}
        elif path == "/kv/range":
            reply = store.read(member)
        else:
            try:
                reply = store.execute(path, request)
            except LeaseNotFoundError:
                status, reply = 404, _LEASE_NOT_FOUND
        self._term = reply.get("header", {}).get("raft_term", self._term)
        return SimpleNamespace(status=status, data=json.dumps(reply).encode())

    def _wait_for(self, member: str, timeout: Any, retries: int, *, needs_leader: bool) -> None:
        """Wait until a member responds. Raises OSError.

        ``retries`` extends only the wait for a connection, not for the response, as urllib3 does for a POST.
        """
        world, node = self._context.world, self._context.node

        def connects() -> bool:
            return world.network.connects(node, member, CLIENT_PORT)

        def answers() -> bool:
            is_ready = member in world.etcd.serving if needs_leader else process.is_running
            return connects() and (is_ready or not process.is_alive)

        if self._connected != member and not world.changes.until(connects, timeout.connect * (retries + 1)):
            raise TimeoutError(f"connection to {member} timed out")
        process = world.etcd.members[member]
        if not world.changes.until(answers, timeout.total):
            raise TimeoutError(f"{member} did not respond")
        if not process.is_alive:
            raise ConnectionRefusedError(f"{member} refused the connection")


def install(sandbox: Sandbox, context: Context) -> None:
    """Replace the libraries that Patroni's etcd client imports (python-etcd, urllib3 and dnspython) with stand-ins."""

    class EtcdClientBase:
        """A stand-in for the parts of python-etcd's ``Client`` that Patroni uses."""

        _MGET, _MPOST = "GET", "POST"
        protocol, allow_redirect, username, password, _use_proxies = "http", True, None, None, False

        def __init__(self, read_timeout: float, version_prefix: str, **_options: object) -> None:
            self._read_timeout, self.version_prefix = read_timeout, version_prefix
            self._base_uri = ""
            self._machines_cache: list[str] = []
            self._comparison_conditions = self._read_options = self._del_conditions = set[str]()
            self.http = EtcdPool(context, self)

        @property
        def read_timeout(self) -> float:
            return self._read_timeout

    def timeout(connect: float, total: float | None = None, read: float | None = None) -> SimpleNamespace:
        return SimpleNamespace(connect=connect, total=total or read)

    errors = {name: value for name, value in vars(etcd).items() if name.startswith("Etcd")}
    errors["EtcdError"] = stand_in(error_exceptions={})
    sandbox.modules |= {
        "etcd": stand_in(Client=EtcdClientBase, **errors),
        "urllib3": stand_in(
            Timeout=timeout,
            make_headers=lambda **_options: {},
            response=stand_in(HTTPResponse=WatchResponse),
            util=stand_in(connection=stand_in()),
            exceptions=urllib3.exceptions,
        ),
        "dns": stand_in(resolver=None),
    }
    # Patroni's ``interrupt`` module needs urllib3 only for base classes, so the module can have the real library.
    sandbox.overrides["patroni.interrupt"] = {"urllib3": urllib3}
    context.expected += (etcd.EtcdException,)


def connect(sandbox: Sandbox, context: Context) -> None:
    """Patch Patroni's loaded etcd client to skip base64, name resolution and JSON."""
    if sandbox.has("patroni.interrupt"):
        interrupt = sandbox.load("patroni.interrupt")
        interrupt.Interrupter, interrupt.make_interruptible = _WatchInterrupter, nothing
    base, etcd3 = sandbox.load("patroni.dcs.etcd"), sandbox.load("patroni.dcs.etcd3")
    base.DnsCachingResolver = lambda: stand_in(resolve_async=nothing, remove=nothing)
    base.AbstractEtcdClientWithFailover._update_dns_cache = staticmethod(nothing)
    # Make sets ordered. Patroni tries etcd's members in the iteration order of a set, and that order normally differs
    # between Python processes.
    base.set = dict.fromkeys
    etcd3.base64_encode = lambda text: text if isinstance(text, str) else text.decode()
    etcd3.base64_decode = str
    etcd3.iter_response_objects = WatchResponse.messages
    call_directly = context.checked(EtcdPool.call_directly)
    through_http = etcd3.Etcd3Client.api_execute

    def api_execute(client: Any, path: str, method: str, request: Message) -> Any:
        return call_directly(client.http, path, request) or through_http(client, path, method, request)

    etcd3.Etcd3Client.api_execute = api_execute
    no_citus = sandbox.load("patroni.postgresql.mpp").Null

    def get_dcs(config: Any) -> object:
        shared = {key: config[key] for key in ("name", "scope", "loop_wait", "ttl", "retry_timeout")}
        return etcd3.Etcd3({"hosts": config["etcd3"]["hosts"], **shared}, no_citus())

    sandbox.load("patroni.dcs").get_dcs = get_dcs
    if hasattr(base, "StaleEtcdNode"):
        context.expected += (base.StaleEtcdNode,)
