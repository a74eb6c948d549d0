"""What a program's environment does, and does not do, to keep it off a read-only server."""

from __future__ import annotations

from dataclasses import replace

import pytest

from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.application.environment import (
    PRIMARY_NAME,
    assistance,
    connection_variables,
    hosts_file,
    program_environment,
    target_note,
)
from outlast._internal.postgres.application.settings import ProgramSettings

NODES = "10.0.0.1,10.0.0.2"
UNASSISTED = ProgramSettings(unassisted=True)


@pytest.fixture
def config_for(tmp_path, monkeypatch):
    monkeypatch.delenv("PGTARGETSESSIONATTRS", raising=False)
    (passfile := tmp_path / "pgpass").write_text("*:*:*:app:secret\n")

    def config(host: str) -> WorkerConfig:
        ports = ",".join("5432" for _ in host.split(","))
        dsn = f"host={host} port={ports} dbname=shop user=app target_session_attrs=read-write"
        return WorkerConfig(name="command", ops_folder="", dsn=dsn, clients=1, passfile=str(passfile))

    return config


def test_a_drill_exports_the_variable_and_reports_that(config_for) -> None:
    variables = program_environment(config_for(NODES), ProgramSettings(), is_lab=True)
    assert variables["PGTARGETSESSIONATTRS"] == "read-write"
    assert "exported PGTARGETSESSIONATTRS=read-write" in target_note(ProgramSettings(), variables)
    assert "exported PGTARGETSESSIONATTRS" in assistance(ProgramSettings(argv=("app",)), variables)


@pytest.mark.parametrize("host", [PRIMARY_NAME, "10.0.0.9"])
def test_a_single_host_gets_no_help(config_for, host: str) -> None:
    variables = program_environment(config_for(host), UNASSISTED, is_lab=True)
    assert "PGTARGETSESSIONATTRS" not in variables
    assert variables["DATABASE_URL"] == f"postgresql://app:secret@{host}:5432/shop"
    assert variables["JDBC_DATABASE_URL"] == f"jdbc:postgresql://{host}:5432/shop?user=app"


def test_only_a_url_that_lists_the_nodes_asks_for_the_primary(config_for) -> None:
    variables = program_environment(config_for(NODES), UNASSISTED, is_lab=True)
    assert "PGTARGETSESSIONATTRS" not in variables and variables["PGHOST"] == PRIMARY_NAME
    assert variables["DATABASE_URL"].endswith(f"@{NODES}:5432/shop?target_session_attrs=read-write")


def test_one_host_comes_with_one_port_but_a_drill_keeps_both_lists(config_for) -> None:
    assert program_environment(config_for(NODES), UNASSISTED, is_lab=True)["PGPORT"] == "5432"
    assert program_environment(config_for(NODES), ProgramSettings(), is_lab=True)["PGPORT"] == "5432,5432"


def test_the_users_own_variable_is_kept_and_attributed_to_the_user(config_for) -> None:
    settings = ProgramSettings(unassisted=True, env={"PGTARGETSESSIONATTRS": "primary"})
    variables = program_environment(config_for(PRIMARY_NAME), settings, is_lab=True)
    assert target_note(settings, variables) == "you set PGTARGETSESSIONATTRS=primary"
    assert not assistance(ProgramSettings(argv=("app",), env=settings.env), variables)


def test_the_name_moves_without_changing_the_length_of_the_hosts_file(config_for) -> None:
    variables = connection_variables(config_for(PRIMARY_NAME), is_lab=True)
    before, after = hosts_file(variables, "10.0.0.1"), hosts_file(variables, "10.0.0.200")
    assert len(before) == len(after) and after.split()[-2:] == ["10.0.0.200", PRIMARY_NAME]


def test_the_users_own_entry_gets_no_name_that_follows_the_primary(config_for) -> None:
    config = config_for(f"db1,db2 hostaddr={NODES}")
    config = replace(config, dsn=f"{config.dsn} port=5432")
    variables = program_environment(config, UNASSISTED, is_lab=True, is_users_entry=True)
    assert (variables["PGHOST"], variables["OUTLAST_HOST"]) == ("db1,db2", "db1")
    assert "PGHOSTADDR" not in variables and "hostaddr" not in variables["DATABASE_URL"]
    hosts = hosts_file(connection_variables(config, is_lab=True), None, {"reports": "10.0.0.9"})
    assert hosts.splitlines()[2:] == ["10.0.0.9 reports", "10.0.0.1 db1", "10.0.0.2 db2"]
