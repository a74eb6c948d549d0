"""How Grafana is found, configured and started. No real Grafana runs here.

A stand-in reads the files that Grafana would read and reports what it found, so these tests do not show that Grafana
accepts them.
"""

from __future__ import annotations

import json
import os
import re
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
from program import outlast, outlast_in_process
from skips import needs

from outlast._internal.base.config import load_cluster
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.monitoring.grafana import program as grafana
from outlast._internal.monitoring.grafana.catalogue import DASHBOARDS

SERVICES = "--set=services=[{name: prometheus, kind: prometheus}, {name: grafana, kind: grafana}]"
UP = ("up", "etcd", "--name=lab", "--set=ports={}", SERVICES)
STAND_IN = """
import configparser, http.server, json, pathlib, socketserver, sys

parser = configparser.ConfigParser(interpolation=None)
parser.read(sys.argv[-1].removeprefix("--config="))
settings = {name: {key: value.strip('"') for key, value in parser[name].items()} for name in parser.sections()}
provisioning = pathlib.Path(settings["paths"]["provisioning"])
(source,) = json.loads(next(provisioning.glob("datasources/*.yaml")).read_text())["datasources"]
(provider,) = json.loads(next(provisioning.glob("dashboards/*.yaml")).read_text())["providers"]
titles = [json.loads(file.read_text())["title"] for file in pathlib.Path(provider["options"]["path"]).iterdir()]
home = json.loads(pathlib.Path(settings["dashboards"]["default_home_dashboard_path"]).read_text())["title"]
found = {"argv": sys.argv[1:], "settings": settings, "source": source, "titles": titles, "home": home}

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", len(body := json.dumps(found).encode()))
        self.end_headers()
        self.wfile.write(body)

socketserver.TCPServer((settings["server"]["http_addr"], int(settings["server"]["http_port"])), Handler).serve_forever()
"""
BROKEN = "raise SystemExit('Error: database is locked')"


def release(home: Path, source: str = "") -> Path:
    """Lay a program out as Grafana's release archive does."""
    for folder in ("bin", "conf"):
        (home / folder).mkdir(parents=True)
    (home / "conf/defaults.ini").touch()
    (home / "bin/grafana").write_text(f"#!{sys.executable}\n{source}")
    (home / "bin/grafana").chmod(0o755)
    return home


@pytest.fixture
def _lab_removed() -> Iterator[None]:
    yield
    assert outlast("down", "--all", "--json").json["residue"] == []


def dashboards_line(printed: str) -> tuple[str, str]:
    ((url, description),) = re.findall(r"^dashboards: (\S+) \((.*)\)$", printed, re.M)
    return url, description


def get(url: str) -> str:
    with urllib.request.urlopen(url, timeout=scaled(10)) as response:
        return str(response.read().decode())


@pytest.mark.lab
@pytest.mark.usefixtures("_lab_removed")
@needs("prometheus")
class TestInALab:
    def test_a_specified_grafana_is_provisioned_and_gets_a_generated_password(self, tmp_path: Path) -> None:
        home = release(tmp_path / "grafana-v11", STAND_IN)
        up = outlast(*UP, f"--bin=grafana={home}")
        assert up.code == 0, up.err
        url, description = dashboards_line(up.out)
        assert description.startswith("Grafana;")
        found = json.loads(get(url))
        assert found["argv"][:2] == ["server", f"--homepath={home}"]
        security = found["settings"]["security"]
        password = outlast("credentials", "--json").json["users"][security["admin_user"]]
        assert security["admin_password"] == password
        assert len(password) >= 20
        assert password not in " ".join([*found["argv"], up.out, up.err])
        assert Path(found["argv"][-1].removeprefix("--config=")).stat().st_mode & 0o077 == 0
        assert set(found["settings"]["analytics"].values()) == {"false"}
        assert found["settings"]["auth.anonymous"]["org_role"] == "Viewer"
        assert sorted(found["titles"]) == sorted(board.title for board in DASHBOARDS)
        assert found["home"] == "PostgreSQL HA Cluster Dashboard"
        nodes = {node["name"]: node for node in outlast("status", "--json").json["nodes"]}
        assert found["source"]["url"] == f"http://{nodes['prometheus']['address']}:9090"
        assert nodes["grafana"]["healthy"]

    def test_a_specified_grafana_that_exits_is_an_error(self, tmp_path: Path) -> None:
        up = outlast(*UP, f"--bin=grafana={release(tmp_path / 'broken', BROKEN)}")
        assert up.code != 0
        assert "cannot start Grafana" in up.err
        assert "database is locked" in up.err
        assert outlast("status").code != 0

    def test_an_installed_grafana_that_does_not_start_is_replaced_and_reported(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setenv("PATH", str(release(tmp_path / "broken", BROKEN) / "bin"), prepend=os.pathsep)
        up = outlast(*UP)
        assert up.code == 0, up.err
        url, description = dashboards_line(up.out)
        assert description == "built-in page; Grafana failed to start, see outlast logs grafana"
        assert "cannot start Grafana" in outlast("logs", "grafana").out
        assert "Outlast dashboards" in get(url)


def test_a_packages_wrapper_script_is_bypassed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    home = release(tmp_path / "usr/share/grafana")
    wrapper = tmp_path / "usr/sbin/grafana"
    wrapper.parent.mkdir()
    wrapper.touch(0o755)
    monkeypatch.setenv("PATH", str(wrapper.parent))
    assert grafana.find(load_cluster("patroni")) == grafana.GrafanaInstall(home / "bin/grafana", home)


@pytest.mark.parametrize(
    ("arguments", "removed", "message"),
    [
        ((), "", "this cluster has no grafana service"),
        (("--with=monitoring",), "bin/grafana", "bin.grafana"),
        (("--with=monitoring",), "conf/defaults.ini", "cannot find Grafana's conf/defaults.ini"),
        (("--set=services=[{name: grafana, kind: grafana}]",), "", "has no Prometheus"),
    ],
)
def test_a_grafana_that_would_not_run_is_refused_before_anything_starts(
    tmp_path: Path, arguments: tuple[str, ...], removed: str, message: str
) -> None:
    home = release(tmp_path / "grafana-v11")
    if removed:
        (home / removed).unlink()
    up = outlast_in_process("up", "patroni", f"--bin=grafana={home}", *arguments)
    assert up.code == 64
    assert message in " ".join(up.err.split())
