"""The command table is complete, and a command imports only what it needs."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from types import SimpleNamespace
from unittest.mock import AsyncMock

import click
import pytest
from program import outlast_in_process

from outlast._internal.frontends.cli.main import COMMANDS, outlast_command
from outlast._internal.lab.clusters import lookup


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_of_the_table_is_in_its_module(name: str) -> None:
    found = outlast_command.get_command(click.Context(outlast_command), name)
    assert found is not None and found.name == name


def test_every_command_of_a_module_is_in_the_table() -> None:
    for module in set(COMMANDS.values()):
        names = {
            command.name for command in import_module(f"outlast._internal.frontends.cli.{module}").COMMANDS
        }
        assert names == {name for name, place in COMMANDS.items() if place == module}


LIBRARIES = {"numpy", "nanoarrow", "arro3", "psycopg", "pydantic", "scipy", "patroni", "fastapi"}


@pytest.mark.parametrize(
    ("words", "unneeded"),
    [
        (["--help"], LIBRARIES),
        (["ls", "labs"], LIBRARIES),
        (["status", "--help"], LIBRARIES - {"psycopg", "pydantic"}),
        (["drill", "--help"], {"scipy", "patroni", "fastapi"}),
    ],
)
def test_a_command_imports_no_library_that_it_does_not_need(words: list[str], unneeded: set[str]) -> None:
    code = f"import sys; from outlast._internal.frontends.cli.main import run; run({words}); "
    code += f"print({unneeded} & set(sys.modules))"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.splitlines()[-1] == "set()"


@pytest.mark.parametrize(("options", "user"), [([], "monitor"), (["--superuser"], "postgres")])
def test_psql_connects_to_an_attached_cluster_as_the_chosen_user(
    options: list[str], user: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    psql, environment = AsyncMock(return_value=0), AsyncMock(return_value={"PGUSER": "monitor"})
    monkeypatch.setattr(lookup, "open_lab", lambda *_: SimpleNamespace(name="staging"))
    monkeypatch.setattr(lookup, "is_attached", lambda _name: True)
    monkeypatch.setattr("outlast._internal.places.attached.environment.opened_environment", environment)
    monkeypatch.setattr("outlast._internal.frontends.cli.lab.psql.newest_psql", lambda **_: "psql")
    monkeypatch.setattr("outlast._internal.frontends.cli.lab.psql._run", psql)
    assert outlast_in_process("psql", *options).code == 0
    assert psql.call_args.args[0]["PGUSER"] == user
