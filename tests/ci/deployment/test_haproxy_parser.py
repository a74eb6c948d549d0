"""The real HAProxy judges the parser of haproxy.cfg."""

import socket
import subprocess

import pytest
from skips import needs

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.haproxy.conditions import HaproxyEnvironment
from outlast._internal.deployment.formats.haproxy.parser import parse
from outlast._internal.deployment.releases import version_number
from outlast._internal.places.as_written.software.programs import locate

pytestmark = needs("haproxy")
VARIABLES = {"SITE": "a", "OPTIONS": "check  inter 1s"}
DEFAULTS = "defaults\n timeout connect 1s\n timeout client 1m\n timeout server 1m\n"


def haproxy(*arguments):
    command = [str(locate("haproxy")), *map(str, arguments)]
    return subprocess.run(command, env=VARIABLES, capture_output=True, text=True, check=False, timeout=60)


def reading_of(text):
    version = version_number(haproxy("-v").stdout)
    return parse([Source("haproxy.cfg", text)], HaproxyEnvironment(dict(VARIABLES), version))


@pytest.mark.parametrize(
    "lines",
    [
        " description it's",
        r" description it\'s # it's",
        ' description "a # b',
        ' server a 127.0.0.1:1 "${OPTIONS[*]}"',
        " server a",
        " server a 127.0.0.1:1 inter 1.5s",
        " timeout check 5min",
        " timeout check 5x",
        " server-template a 2",
        ".if 1",
        ".endif",
        ".if 0\n.else\n.elif 1\n.endif",
        ".if 0\n server a\n.endif",
        ".if 0\n description it's\n.endif",
        '.if streq("$SITE",a) && !defined(SITE) || 0\n server a\n.endif',
        '.if (streq("$SITE",b) || version_atleast(2.4)) && strneq(a,b)\n server a\n.endif',
        ".if version_before(2.4)\n.elif 0\n.else\n server a\n.endif",
        'global\n setenv OWN 1\n.if "$OWN"\nbackend b\n server a\n.endif',
    ],
)
def test_the_parser_rejects_what_haproxy_rejects(tmp_path, lines):
    text = f"{DEFAULTS}listen writes\n bind 127.0.0.1:5000\n{lines}\n"
    (tmp_path / "haproxy.cfg").write_text(text)
    done = haproxy("-c", "-f", tmp_path / "haproxy.cfg")
    assert bool(reading_of(text).rejected) == bool(done.returncode), done.stderr


@pytest.mark.parametrize(
    ("inherited", "own"),
    [
        ("", "option httpchk GET /primary"),
        ("", "option httpchk"),
        ("option httpchk GET /primary", ""),
        ("option httpchk\nhttp-check send uri /replica", ""),
        ("option httpchk\nhttp-check send uri /replica", "option httpchk GET /primary"),
        ("option httpchk GET /replica", "http-check send uri /primary"),
        ("option httpchk GET /replica", "http-check send meth GET"),
        ("option httpchk GET /replica", "http-check send-state"),
        ("", "http-check send uri /replica\noption httpchk"),
        ("", "option httpchk GET /replica\nhttp-check connect\nhttp-check send meth GET"),
        ("", "http-check send uri /replica\noption httpchk GET /primary"),
        (
            "",
            "option httpchk\nhttp-check connect\nhttp-check send uri /a\nhttp-check expect status 200"
            "\nhttp-check connect\nhttp-check send",
        ),
    ],
)
def test_the_parser_knows_the_requests_of_a_health_check(tmp_path, inherited, own):
    with socket.create_server(("127.0.0.1", 0)) as api:
        server = f"server a 127.0.0.1:{api.getsockname()[1]} check inter 1m"
        text = f"global\nmax-spread-checks 1\n{DEFAULTS}{inherited}\nlisten writes\nbind unix@socket\n{own}\n{server}\n"
        (tmp_path / "haproxy.cfg").write_text(text)
        paths = [step.path or "/" for step in reading_of(text).sections[-1].steps]
        api.settimeout(20)
        with subprocess.Popen([str(locate("haproxy")), "-db", "-f", "haproxy.cfg"], cwd=tmp_path) as process:
            try:
                assert [answer_one_check(api) for _ in paths] == paths
            finally:
                process.kill()


def answer_one_check(api):
    """Return the path that the next connection asks for."""
    connection, _ = api.accept()
    with connection:
        connection.settimeout(20)
        request = connection.recv(4096).decode()
        connection.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")
    return request.split()[1]
