"""The wheel works for an ordinary user on a minimal Debian, which has none of a developer's tools."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

import debian_root
import pytest
import skips
from debian_root import CHECKOUT, DebianRoot
from wheel_env import demo_arguments

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(1200),
    pytest.mark.xdist_group("stock-debian"),
    skips.unless(debian_root.lacking()),
]

SYSTEMS = (
    *("postgresql-17-auto-failover", "pg-auto-failover-cli", "postgresql-17-repmgr", "pgpool2"),
    *("patroni", "python3-etcd", "etcd-server", "haproxy", "pgbouncer", "pgbackrest"),
    *("prometheus", "prometheus-alertmanager", "prometheus-postgres-exporter"),
)
OWN_POSTGRES = "--bin postgres=/usr/lib/postgresql/17"

# Prints what Prometheus has scraped, once it has heard from the exporters of all three nodes.
SCRAPED = """
import json, subprocess, time, urllib.request
nodes = json.loads(subprocess.check_output(["outlast", "status", "--json"]))["nodes"]
(port,) = (node["published_port"] for node in nodes if node["name"] == "prometheus")
def ask(query):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query?query={query}", timeout=30) as answer:
        return json.load(answer)["data"]["result"]
for _ in range(120):
    if len(ask("outlast_pg_server_in_recovery")) == 3:
        break
    time.sleep(1)
print(json.dumps({
    "in_recovery": sorted(series["value"][1] for series in ask("outlast_pg_server_in_recovery")),
    "collectors": ask("pg_scrape_collector_success"),
    "down": ask("up==0"),
}))
"""


def installed(folder: Path, release: str, packages: Sequence[str] = ()) -> Iterator[DebianRoot]:
    try:
        root = debian_root.build(folder / "root", release, packages)
        root.install(debian_root.build_wheel(folder / "dist"))
        yield root
    finally:
        shutil.rmtree(folder)


@pytest.fixture(params=[pytest.param("bookworm", marks=pytest.mark.slow), "trixie"])
def minimal(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[DebianRoot]:
    yield from installed(tmp_path_factory.mktemp("minimal"), request.param)


@pytest.fixture(scope="module")
def debian_13(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DebianRoot]:
    yield from installed(tmp_path_factory.mktemp("debian-13"), "trixie", SYSTEMS)


def test_the_drill_of_make_demo_passes(minimal: DebianRoot) -> None:
    assert minimal.run("id -u; getent passwd 1000 || echo none").split() == [str(debian_root.UID), "none"]
    assert re.search(r"^PASS ", minimal.run(f"outlast {demo_arguments()}"), re.MULTILINE)


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments",
    [
        f"switchover --system patroni {OWN_POSTGRES} --bin patroni=/usr/bin --bin etcd=/usr/bin",
        "switchover --system pg_auto_failover",
        "switchover --system repmgr",
        f"switchover --system pgpool {OWN_POSTGRES}",
        f"switchover --system streaming {OWN_POSTGRES}",
        f"switchover --route pgbouncer {OWN_POSTGRES}",
        "point-in-time",
    ],
    ids=["patroni", "pg_auto_failover", "repmgr", "pgpool", "streaming", "proxies", "backup"],
)
def test_drills_pass_with_the_packages_of_debian_13(debian_13: DebianRoot, arguments: str) -> None:
    assert re.search(r"^PASS ", debian_13.run(f"outlast drill {arguments} --profile fast"), re.MULTILINE)


@pytest.mark.slow
def test_the_watchdog_of_debian_13_is_refused_and_comes_up_as_the_error_advises(
    debian_13: DebianRoot,
) -> None:
    advice = re.search(r"--set \S+=query", debian_13.run("! outlast up pgpool-watchdog 2>&1"))
    assert advice is not None
    status = debian_13.run(
        f"outlast up pgpool-watchdog {advice[0]} >&2; outlast status --json; outlast down >&2"
    )
    states = [node["state"] for node in json.loads(status)["nodes"] if node["name"].startswith("pgpool")]
    assert sorted(states) == ["watchdog-leader", "watchdog-standby", "watchdog-standby"]


@pytest.mark.slow
def test_monitoring_scrapes_every_node_on_debian_13(debian_13: DebianRoot, tmp_path: Path) -> None:
    (tmp_path / "scraped.py").write_text(SCRAPED)
    script = debian_13.put(tmp_path / "scraped.py")
    output = debian_13.run(f"outlast up patroni --with monitoring >&2; python {script}; outlast down >&2")
    assert json.loads(output) == {"in_recovery": ["0", "1", "1"], "collectors": [], "down": []}


@pytest.mark.slow
def test_make_systems_and_hints_name_packages_that_debian_13_has(debian_13: DebianRoot) -> None:
    script = debian_13.put(CHECKOUT / "tools/systems.sh")
    debian_13.run(f"apt-get update -qq; apt-get install --simulate $(sh {script} --list)", uid=0)
    assert "postgresql-17-repmgr" in debian_13.run(f"sh {script} --list").split()
    hint = "from outlast._internal.postgres.builds import packages; print(packages.postgres_package_hint('-repmgr'))"
    assert debian_13.run(f'python -c "{hint}"').split()[-1] == "postgresql-17-repmgr"
