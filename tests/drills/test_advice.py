"""Each setting that Outlast prints turns a failing program into a passing one, on a real cluster.

One lab runs the programs of all drivers. Each has its own table, and an invariant that both primaries wrote to it.
"""

import json
import re
from pathlib import Path

import pytest
from driver_programs import build_program
from program import outlast

from outlast.checkers._programs.advice import DEAD_HOST, EXITED, NEVER_RECONNECTED, READ_ONLY, SETTINGS

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(900)]

FAILOVER = {"at": 1, "action": "failover", "on": "primary"}
STEPS = {
    DEAD_HOST: {"at": 1, "fault": "host_power_off", "on": "primary"},
    READ_ONLY: FAILOVER,
    NEVER_RECONNECTED: FAILOVER,
    EXITED: FAILOVER,
}
DURATION_S = {DEAD_HOST: 45, READ_ONLY: 45, NEVER_RECONNECTED: 25, EXITED: 25}
"""The first two outlast the JVM's DNS cache, so that the cache alone cannot fail a program."""
# The fault waits for the first commits, so no insert succeeds until each program has attempted one.
ALL_STARTED = (
    "CREATE FUNCTION all_started() RETURNS bool LANGUAGE sql "
    "AS 'SELECT bool_and(last_value IS NOT NULL) FROM pg_sequences WHERE sequenceowner = current_user'"
)
COLUMNS = "id serial CHECK (all_started()), server inet DEFAULT inet_server_addr()"


def table_of(stack: str) -> str:
    return re.sub(r"\W", "_", stack.lower())


def run_programs(rule: str, fixes: list[str], folder: Path) -> dict:
    """Run the program of each driver that has settings for a cause, and return the result."""
    commands = {
        table_of(stack): build_program(stack, fixes, folder / table_of(stack)) for stack in SETTINGS[rule]
    }
    tables = [f"CREATE TABLE {table} ({COLUMNS})" for table in commands]
    first, *others = commands
    command = {
        "setup": ["psql", "-c", "; ".join([ALL_STARTED, *tables])],
        "argv": commands[first],
        "processes": {table: commands[table] for table in others},
        "start_timeout": 120,
        "invariants": {table: f"SELECT count(DISTINCT server) = 2 FROM {table}" for table in commands},
    }
    drill = {
        "workload": {"command": command},
        "timeline": [STEPS[rule]],
        "duration": DURATION_S[rule],
        "checks": {"outage_s": DURATION_S[rule] - 5},
    }
    (folder / "drill.yaml").write_text(json.dumps(drill))
    returns_first = f"--set=endpoint.awaits_old_primary={str(rule == READ_ONLY).lower()}"
    done = outlast("drill", "drill.yaml", "--system=managed", returns_first, "--json", timeout_s=400)
    assert done.out and done.json.get("program"), done.out + done.err
    return done.json


def not_recovered(result: dict) -> set[str]:
    (check,) = (check for check in result["checks"] if check["name"] == "sql_checks")
    return set(re.findall(r'"(\w+)" does not hold', check["summary"]))


@pytest.mark.parametrize("rule", SETTINGS)
def test_each_program_fails_without_its_printed_settings(tmp_path, monkeypatch, rule):
    monkeypatch.chdir(tmp_path)
    result = run_programs(rule, [fix for fix in (NEVER_RECONNECTED, EXITED) if fix != rule], tmp_path)
    assert not_recovered(result) == {table_of(stack) for stack in SETTINGS[rule]}
    assert result["verdict"] == "fail"


@pytest.mark.parametrize("rule", SETTINGS)
def test_each_program_passes_with_its_printed_settings(tmp_path, monkeypatch, rule):
    monkeypatch.chdir(tmp_path)
    result = run_programs(rule, [NEVER_RECONNECTED, EXITED, rule], tmp_path)
    assert not_recovered(result) == set()
    assert result["verdict"] == "pass", result["checks"]
