"""Comments and white space do not change what a lab lowers, leaves out or misses."""

from ipaddress import ip_interface

import pytest

from outlast._internal.deployment.formats.units import Unit
from outlast._internal.deployment.hosts import HostFile, Stack, StackHost
from outlast._internal.deployment.services import HostService
from outlast._internal.places.as_written.differences.gaps import note_gaps
from outlast._internal.places.as_written.software.newer_settings import (
    leave_out_newer_settings,
)

PATH = "/srv/main"


def host_with(text):
    return StackHost("db1", [ip_interface("10.0.0.1/24")], files={PATH: HostFile(text.encode(), "main")})


def gaps(text):
    stack = Stack("site", [host_with(text)])
    note_gaps(stack)
    return [(gap.line, gap.yours) for gap in stack.differences], stack.hosts[0].text(PATH)


@pytest.mark.parametrize(
    "text",
    [
        "shared_buffers\t9TB\n",
        "Shared_Buffers = '9   TB'\n",
        "shared_buffers:\n  9TB\n",
        "shared_buffers: 9TB\r\nname: é\r\n",
        "PGOPTS='-c shared_buffers=9TB'\n",
        "ExecStart=/usr/bin/postgres -c shared_buffers=9TB -c port=5432\n",
    ],
)
def test_a_buffer_is_lowered_however_it_is_written(text):
    found, lowered = gaps(text)
    assert found == [(1, "shared_buffers does not fit this machine")]
    assert "TB" not in lowered
    assert lowered.count("MB") == 1


@pytest.mark.parametrize(
    "text",
    [
        "shared_buffers = 16MB#shared_buffers = 9TB\n",
        "backend_hostname0 = '10.0.0.1'#was 198.51.100.4\n",
        "huge_pages = on\nhuge_pages = off\n",
    ],
)
def test_what_has_no_effect_is_not_a_gap(text):
    assert gaps(text) == ([], text)


@pytest.mark.parametrize(
    ("text", "gap"),
    [
        ("include\t'/srv/gone.conf'#comment\n", "/srv/gone.conf is missing"),
        ("conninfo = 'application_name=a #1 host=198.51.100.4'\n", "no host is 198.51.100.4"),
    ],
)
def test_a_comment_sign_hides_no_gap(text, gap):
    assert gaps(text)[0] == [(1, gap)]


@pytest.mark.parametrize(
    ("program", "text", "newer", "left"),
    [
        ("pgpool", "port 1\nnewer0 'a'\n#other = 1\n", "newer", "port 1\n\n#other = 1\n"),
        ("repmgrd", "port=1\n\tnewer\t5 # other=1\n", "newer", "port=1\n\n"),
        ("pgbouncer", "[pgbouncer]\nserver_tls13_ciphers=a\n", "server_tls13_ciphers", "[pgbouncer]\n\n"),
        ("pgbouncer", "[databases]\na = port=1 newer = 'b c'\n", "newer", "[databases]\na = port=1 \n"),
        ("haproxy", "global\nnewer 1\n  crt-store\n", "newer", "global\n\n  crt-store\n"),
    ],
)
def test_a_newer_setting_is_left_out_however_it_is_written(tmp_path, program, text, newer, left):
    binary = tmp_path / program
    binary.write_text("port\0")
    service = HostService(host_with(text), Unit(""), program, [], PATH)
    service.host.versions[program] = "99"
    found = [(gap.line, gap.yours) for gap in leave_out_newer_settings(service, binary, program)]
    assert (found, service.host.text(PATH)) == ([(2, newer)], left)


@pytest.mark.parametrize(
    ("value", "known", "lines"),
    [
        ("1000", "port", [2]),
        ("'1s'", "port", [2]),
        ("0", "port", []),
        ("1000", "delay_threshold_by_time", []),
    ],
)
def test_a_lag_limit_that_the_labs_pgpool_ignores_is_a_difference(tmp_path, value, known, lines):
    binary = tmp_path / "pgpool"
    binary.write_text(known)
    host = host_with(f"port = 1\ndelay_threshold_by_time = {value}\n")
    service = HostService(host, Unit(""), "pgpool", [], PATH)
    assert [gap.line for gap in leave_out_newer_settings(service, binary, "Pgpool-II")] == lines
