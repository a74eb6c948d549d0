"""Webhooks, to a real receiver on loopback."""

from __future__ import annotations

import hashlib
import hmac
import json
import threading
import time
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import Mock

import pytest
from program import outlast_in_process

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.notify import webhook
from outlast._internal.drill.notify.webhook import TRIES, Receiver, Sender
from raftlog.testing.ports import free_ports


@dataclass
class Heard:
    """The (headers, body) of each request received. The first ``refuse`` requests are answered with 503."""

    url: str = ""
    got: list[tuple[dict[str, str], bytes]] = field(default_factory=list)
    refuse: int = 0
    hang: threading.Event | None = None


@pytest.fixture
def heard() -> Iterator[Heard]:
    found = Heard()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            if found.hang is not None:
                found.hang.wait(scaled(10))
            found.got.append((dict(self.headers), body))
            status = 503 if found.refuse > 0 else 204
            found.refuse -= 1
            self.send_response(status)
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            """Suppress the request log."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    found.url = f"http://127.0.0.1:{server.server_address[1]}/hook?to=me"
    yield found
    if found.hang is not None:
        found.hang.set()
    server.shutdown()
    server.server_close()


def test_an_event_arrives_with_its_fields_and_signature(heard: Heard) -> None:
    sender = Sender(Receiver(heard.url, b"secret"))
    sender.tell("verdict", {"verdict": "pass", "lab": "l"})
    assert sender.close() == ""
    ((headers, body),) = heard.got
    assert json.loads(body) == {
        "event": "verdict", "verdict": "pass", "lab": "l", "at": json.loads(body)["at"],
    }  # fmt: skip
    assert headers["X-Outlast-Event"] == "verdict"
    wanted = hmac.new(b"secret", body, hashlib.sha256).hexdigest()
    assert headers["X-Outlast-Signature"] == f"sha256={wanted}"


def test_without_a_secret_nothing_is_signed(heard: Heard) -> None:
    sender = Sender(Receiver(heard.url))
    sender.tell("failover", {})
    sender.close()
    assert "X-Outlast-Signature" not in heard.got[0][0]


def test_a_failed_delivery_is_retried_with_the_same_id(heard: Heard) -> None:
    heard.refuse = 2
    sender = Sender(Receiver(heard.url))
    sender.tell("failover", {"to": "b"})
    assert sender.close() == ""
    assert len(heard.got) == 3
    assert len({headers["X-Outlast-Delivery"] for headers, _ in heard.got}) == 1


def test_retries_are_bounded_and_undelivered_events_are_reported(heard: Heard) -> None:
    heard.refuse = 100
    sender = Sender(Receiver(heard.url))
    sender.tell("alert", {})
    assert sender.close(10) == "1 of 1 events could not be delivered: the server returned HTTP 503"
    assert len(heard.got) == TRIES


def test_a_dead_receiver_does_not_block_the_sender() -> None:
    sender = Sender(Receiver(f"http://127.0.0.1:{free_ports(1)[0]}/"))
    start = time.monotonic()
    for _ in range(5000):
        sender.tell("alert", {})
    told = time.monotonic()
    lost = sender.close(0.5)
    assert told - start < 2
    assert time.monotonic() - told < 2
    assert "could not be delivered" in lost


def test_a_hanging_receiver_delays_closing_only_by_the_timeout(heard: Heard) -> None:
    heard.hang = threading.Event()
    sender = Sender(Receiver(heard.url))
    sender.tell("verdict", {})
    start = time.monotonic()
    assert "could not be delivered" in sender.close(0.5)
    assert time.monotonic() - start < 2


@pytest.mark.parametrize(
    "url", ["", "nowhere", "ftp://h/", "http://", "http://h:x/", "http://h:0/", "file:///etc"]
)
def test_an_invalid_url_is_rejected(url: str) -> None:
    with pytest.raises(ConfigError, match="invalid webhook URL"):
        Receiver(url)


def test_the_secret_is_not_shown() -> None:
    assert "hidden" not in repr(Receiver("http://h/", b"hidden"))


def test_the_default_receiver_comes_from_the_environment(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv(webhook.URL_VARIABLE, raising=False)
    assert webhook.receiver() is None
    monkeypatch.setenv(webhook.URL_VARIABLE, "http://h/x")
    monkeypatch.setenv(webhook.SECRET_VARIABLE, "s")
    found = webhook.receiver()
    assert found is not None
    assert (found.url, found.secret) == ("http://h/x", b"s")


@pytest.mark.parametrize("url", ["127.0.0.1/T0KEN", "http://127.0.0.1:x/?k=T0KEN", "http://[::1/T0KEN"])
def test_an_invalid_url_is_not_shown(url: str) -> None:
    with pytest.raises(ConfigError) as refused:
        Receiver(url)
    assert "T0KEN" not in str(refused.value)


def test_notify_shows_only_the_host_of_the_url(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("outlast._internal.lab.clusters.lookup.attach", Mock())
    monkeypatch.setattr(
        "outlast._internal.frontends.cli.results.notify.notifying", lambda *_: nullcontext(Mock())
    )
    done = outlast_in_process("notify", "http://me:T0KEN@127.0.0.1:9/T0KEN?k=T0KEN", "--for", "0")
    assert done.out.split()[-1] == "127.0.0.1:9"
    assert "T0KEN" not in done.out + done.err
