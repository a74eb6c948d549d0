"""A drill's client timeouts reach the clients, or are refused before there is a lab."""

from __future__ import annotations

import pytest
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.config import DrillSpec, load_drill, to_document
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.prepare import plan_drill
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients.client_timeouts import with_timeouts
from outlast._internal.postgres.clients.endpoints import endpoints
from outlast._internal.postgres.clients.own_program import environment
from outlast._internal.postgres.servers.dsn import multi_host_dsn

USUAL = WorkerConfig("append", "ops", multi_host_dsn([("172.28.0.2", 5432)], "appdb", "appuser", "any"), 1)


def drill(timeouts: str, workload: str = "append") -> DrillSpec:
    return load_drill(
        "primary-power-off", [f"workload={{{workload}: {{timeouts: {timeouts}}}}}", "checks={}"]
    )


def configured(timeouts: str) -> WorkerConfig:
    return with_timeouts(USUAL, drill(timeouts).workload["append"].timeouts)


def libpq(config: WorkerConfig) -> dict[str, object]:
    return dict(conninfo_to_dict(endpoints(config).hosts[0].conninfo.decode()))


def test_a_stated_timeout_replaces_outlasts_and_the_others_stay() -> None:
    config = configured("{query: 30s, tcp_user_timeout: 250ms, keepalives_idle: 7s}")
    assert (config.query_timeout_s, config.connect_timeout_s) == (30, 2)
    assert (libpq(config)["tcp_user_timeout"], libpq(config)["keepalives_idle"]) == ("250", "7")


def test_none_takes_the_timeouts_out_of_the_connection_string_too() -> None:
    config = configured("none")
    assert (config.query_timeout_s, config.connect_timeout_s) == (0, 0)
    assert (libpq(config)["tcp_user_timeout"], environment(config)["PGCONNECT_TIMEOUT"]) == ("0", "0")
    assert "keepalives_idle" not in libpq(config)


@pytest.mark.parametrize("timeouts", ["none", "{connect: 1.5s, query: none, keepalives_count: 3}"])
def test_a_stored_drill_keeps_its_timeouts(timeouts: str) -> None:
    assert stored_drill(to_document(drill(timeouts)), "run.json") == drill(timeouts)


@pytest.mark.parametrize(
    ("workload", "timeouts", "message"),
    [
        ("append", "5s", "must be none or"),
        ("append", "{qeury: 1s}", "unknown client timeout"),
        ("append", "{query: -1}", "from 10ms"),
        ("append", "{query: true}", "from 10ms"),
        ("append", "{keepalives_idle: 500ms}", "a whole number of seconds"),
        ("append", "{keepalives_count: 2s}", "from 1 to 127"),
        ("drivers", "none", "tests each driver's own timeouts"),
        ("kv", "{query: 1s}", "does not use libpq"),
        ("cdc", "{query: 1s}", "consumer"),
        ("pgbench", "{query: 1s}", "PGCONNECT_TIMEOUT"),
        ("pgbench", "{connect: 1s}", "an integer number of seconds, at least 2"),
    ],
)
def test_a_timeout_that_cannot_be_honoured_is_refused(workload: str, timeouts: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        plan_drill(drill(timeouts, workload), None)
