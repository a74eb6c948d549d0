"""The files in examples/tests/ha have one pytest test for each test of their suites, with truthful markers."""

from __future__ import annotations

import inspect
import json
import subprocess
import sys

import pytest
from program import outlast_in_process

from outlast._internal.base.config.loader import drill_document
from outlast._internal.experiments.suites.definition import load_suite

FILES = {
    "test_patroni_failover.py": "failover",
    "test_replication.py": "replication",
    "test_etcd_consensus.py": "consensus",
    "test_ha_integration.py": "integration",
}

PRINT_MARKERS = """
import json

def pytest_collection_finish(session):
    tests = [[item.path.name, item.callspec.id, [mark.name for mark in item.iter_markers()]] for item in session.items]
    print("\\nTESTS", json.dumps(tests))
"""


@pytest.fixture(scope="module")
def markers(tmp_path_factory: pytest.TempPathFactory) -> dict[tuple[str, str], list[str]]:
    """Collect a copy of the examples, and return the markers by suite and test."""
    directory = tmp_path_factory.mktemp("examples")
    assert outlast_in_process("examples", str(directory)).code == 0
    (directory / "conftest.py").write_text(PRINT_MARKERS)
    command = [sys.executable, "-m", "pytest", "tests/ha/", "--collect-only", "--strict-markers"]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    line = next(line for line in done.stdout.splitlines() if line.startswith("TESTS "))
    return {(FILES[file], test): names for file, test, names in json.loads(line.removeprefix("TESTS "))}


def test_every_test_of_the_four_suites_is_collected_with_truthful_markers(
    markers: dict[tuple[str, str], list[str]],
) -> None:
    expected = {}
    for name in FILES.values():
        suite = load_suite(name)
        for check in suite.checks:
            source = inspect.getsource(check.run)
            expected[name, check.name] = {
                "slow": "new_primary(" in source,
                "destructive": "injected(" in source,
            }
        for drill in suite.drills:
            expected[name, drill] = {
                "slow": True,
                "destructive": bool(drill_document(drill).data["timeline"]),
            }
    for prefix in ("", "ha_"):
        actual = {
            test: {marker: prefix + marker in names for marker in ("slow", "destructive")}
            for test, names in markers.items()
        }
        assert actual == expected
