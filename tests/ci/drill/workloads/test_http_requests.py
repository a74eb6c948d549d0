"""The settings of HTTP requests, and what is recorded when they go to a real server."""

import contextlib
import io
import json
import shlex
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from rich.console import Console
from waiting import until

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.secrets import redacted_command, redacted_value
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.application.environment import check_runnable
from outlast._internal.postgres.application.http_client import HttpClient
from outlast._internal.postgres.application.http_exchange import Exchange, Visitor
from outlast._internal.postgres.application.http_settings import Request
from outlast._internal.postgres.application.http_start import check_ports_free, unready
from outlast._internal.postgres.application.settings import COMMAND, ProgramSettings
from outlast._internal.results.history.http import RequestCounts, requests_to
from outlast._internal.results.history.reading import read_recent
from outlast._internal.results.report.lines import Lines

URL = "http://localhost:8000/orders"


def settings_of(**given):
    return ProgramSettings.read("command", COMMAND, given)


class Service(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append((self.command, self.path, dict(self.headers), body))
        name = self.path[1:].partition("?")[0]
        if name == "hang":
            self.server.closing.wait()
        elif name == "drip":
            with contextlib.suppress(OSError):
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
                while not self.server.closing.wait(0.05):
                    self.wfile.write(b".")
        elif name == "short":
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\nok")
        elif name != "drop":
            self.send_response_only(int(name))
            self.end_headers()

    do_POST = do_GET


@pytest.fixture
def service():
    with ThreadingHTTPServer(("127.0.0.1", 0), Service) as server:
        server.seen, server.closing = [], threading.Event()
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server
        server.closing.set()
        server.shutdown()


@contextlib.contextmanager
def sending(folder, requests, timeout_s=5):
    """Send requests during the block, and yield a function that reads the recording."""
    config = WorkerConfig("command", str(folder), "", 1, "command")
    client = HttpClient(config, requests, 20, timeout_s, {"TOKEN": 'a"b'})
    thread = threading.Thread(target=client.run)
    thread.start()
    try:
        yield lambda: read_recent([folder / "command"], 0)
    finally:
        client.stop()
        thread.join()


def counts_of(ops):
    return RequestCounts.of("", ops, requests_to(ops, "command", 0))


@pytest.mark.parametrize(
    ("method", "path", "error"),
    [
        ("GET", "204", None),
        ("POST", "303", None),
        ("GET", "302", "HTTP 302"),
        ("GET", "503", "HTTP 503"),
        ("GET", "drop", "connection reset"),
        ("GET", "short", "connection reset"),
    ],
)
def test_a_request_succeeds_only_with_a_complete_and_successful_response(
    tmp_path, service, method, path, error
):
    with sending(tmp_path, settings_of(http={"url": f"{service.url}/{path}", "method": method}).http) as ops:
        until(lambda: counts_of(ops()).succeeded or counts_of(ops()).failed, "an answer")
    counts = counts_of(ops())
    assert (bool(counts.succeeded), list(counts.errors)) == (error is None, [error] if error else [])


@pytest.mark.parametrize("path", ["hang", "drip"])
def test_requests_go_on_while_earlier_ones_wait_until_their_timeout(tmp_path, service, path):
    with sending(tmp_path, settings_of(http=f"{service.url}/{path}").http, timeout_s=1) as ops:
        until(lambda: counts_of(ops()).timeouts, "a timeout")
    recorded = ops()
    assert recorded.invoke_ns[1] < recorded.complete_ns[0]
    assert (counts_of(recorded).succeeded, counts_of(recorded).errors) == (0, {})


def test_a_response_that_is_cancelled_within_its_headers_is_no_success():
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as thread:
        request = Request(f"http://127.0.0.1:{server.getsockname()[1]}/orders", "POST", {}, None)
        exchange = Exchange(request, Visitor({}, {}, {}), 5)
        answer = thread.submit(exchange.run)
        with server.accept()[0] as connection:
            connection.recv(4096)
            connection.sendall(b"HTTP/1.1 302 Found\r\n")
            exchange.cancel()
            assert answer.result(10)[1] == "timeout"


def test_a_service_that_goes_away_refuses_requests(tmp_path, service):
    with sending(tmp_path, settings_of(http=f"{service.url}/200").http) as ops:
        until(lambda: service.seen, "a request")
        service.shutdown()
        service.server_close()
        until(lambda: "connection refused" in counts_of(ops()).errors, "a refusal")


def test_variables_reach_the_headers_and_the_json_body(tmp_path, service):
    request = {
        "url": f"{service.url}/200?page=2",
        "body": {"id": "$OUTLAST_REQUEST", "notes": ["$TOKEN", "$$5", 1]},
        "headers": {"Authorization": "Bearer $TOKEN"},
    }
    with sending(tmp_path, settings_of(http=[request]).http):
        until(lambda: len(service.seen) > 1, "two requests")
    method, path, headers, _ = service.seen[0]
    assert (method, path) == ("POST", "/200?page=2")
    assert (headers["Authorization"], headers["Content-Type"]) == ('Bearer a"b', "application/json")
    assert {"id": "2", "notes": ['a"b', "$5", 1]} in [json.loads(body) for *_, body in service.seen]


def test_a_url_that_is_always_rejected_ends_the_wait(tmp_path, service):
    requests = settings_of(http=[f"{service.url}/200", f"{service.url}/405?token=canary"]).http
    with sending(tmp_path, requests) as ops:
        until(lambda: unready(ops(), "command", requests).is_final, "the rejection")
    reason = unready(ops(), "command", requests).reason
    assert reason.startswith(f"your program rejects GET {service.url}/405 before any fault")
    assert reason.endswith("Give the method and a body, under http")
    assert unready(ops(), "command", requests[:1]) is None


def test_a_port_that_another_program_has_open_is_refused(service):
    with pytest.raises(ConfigError, match="already listening"):
        check_ports_free(settings_of(http=service.url).http)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"http": "http://shop.invalid/orders"}, "must be localhost or a loopback address"),
        ({"http": "http://localhost.invalid/"}, "must be localhost or a loopback address"),
        ({"http": "localhost:8000"}, "must start with http://"),
        ({"http": "http://me:canary@localhost/"}, "must not hold a user or a password"),
        ({"http": "http://localhost:99999/"}, "invalid host or port"),
        ({"http": "http://localhost/a b"}, "no spaces"),
        ({"http": []}, "must be a URL, or a list"),
        ({"http": [{"url": URL, "data": "canary"}]}, "unknown setting"),
        ({"http": [{"url": URL, "method": "FETCH"}]}, "must be one of GET"),
        ({"http": [{"url": URL, "headers": {"Cookie": "canary\r\nX: 1"}}]}, "one line of ASCII text"),
        ({"http": [{"url": URL, "headers": {"Content-Length": 1}}]}, "Outlast sets it"),
        ({"http": [{"url": URL, "body": "password=a$canary"}]}, "not a variable that is set"),
        ({"http": URL, "http_rate": "100/s"}, "up to 500 requests could be waiting"),
        ({"http": URL, "http_rate": "6/m"}, "at least 1/s"),
        ({"http_timeout": "2s"}, "requires http"),
    ],
)
def test_bad_settings_are_refused_without_quoting_a_secret(given, message):
    with pytest.raises(ConfigError, match=message) as raised:
        check_runnable("command", settings_of(**given))
    assert "canary" not in str(raised.value)


def test_the_default_rate_leaves_room_for_every_request_to_time_out():
    assert settings_of(http=URL).http_rate == 10
    assert settings_of(http=[URL] * 10).http_rate == 5


def test_headers_are_hidden_in_stored_drills_and_in_commands():
    request = {"url": URL, "headers": {"Cookie": "s=canary", "Accept": "*/*"}, "body": {"password": "canary"}}
    stored = redacted_value({"http": [request]})["http"][0]
    assert stored["headers"] == {"Cookie": "REDACTED", "Accept": "*/*"}
    assert stored["body"] == {"password": "REDACTED"}
    assert "canary" not in redacted_command(["--set", f"workload.command.http={json.dumps([request])}"])


def test_a_printed_command_keeps_the_line_breaks_of_its_arguments():
    arguments = ["outlast", "drill", "switchover", "--", "python", "-c", "while True: \n\n\tpass\n"]
    printed = io.StringIO()
    out = Lines(Console(file=printed))
    out.command("Repeat", redacted_command(arguments))
    out.print()
    assert shlex.split(printed.getvalue()) == ["Repeat", *arguments]
