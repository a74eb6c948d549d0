"""Command aliases from the cluster managers, and following logs."""

from __future__ import annotations

import re
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from outlast._internal.base.errors import UnavailableError
from outlast._internal.frontends.cli.lab.followed_logs import FollowedFile, FollowedLogs
from outlast._internal.frontends.cli.main import ALIASES, COMMANDS, outlast_command
from outlast._internal.lab.clusters.operation import set_paused


@pytest.mark.parametrize(("alias", "name"), ALIASES.items())
def test_an_alias_resolves_to_its_command_and_is_listed_beside_it(alias: str, name: str) -> None:
    context = outlast_command.context_class(outlast_command)
    assert alias not in COMMANDS
    assert outlast_command.get_command(context, alias) is outlast_command.get_command(context, name)
    shown = " ".join(outlast_command.get_help(context).split())
    assert re.search(rf" {name} ([^(),]+(, [^(),]+)? )?\(or: [a-z, -]*{alias}[a-z, -]*\)", shown)


async def test_a_system_that_cannot_pause_suggests_maintenance_mode() -> None:
    class Maintained:
        spec = SimpleNamespace(system="pg_auto_failover")

        async def set_maintenance(self, node: str, on: bool) -> None: ...

        async def in_maintenance(self) -> frozenset[str]:
            return frozenset()

    cluster: Any = Maintained()
    with pytest.raises(UnavailableError, match="pg_auto_failover does not support pausing") as refused:
        await set_paused(cluster, True, print)
    assert refused.value.hint is not None and "maintenance NODE on" in refused.value.hint


def test_a_followed_log_yields_complete_lines_once_and_restarts_after_truncation(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text("old\n")
    followed = FollowedFile(log, log.stat().st_size)
    assert followed.new_lines() == []
    with log.open("a") as file:
        file.write("one\ntw")
    assert followed.new_lines() == ["one"]
    with log.open("a") as file:
        file.write("o\n")
    assert followed.new_lines() == ["two"]
    log.write_text("new\n")
    assert followed.new_lines() == ["new"]
    log.unlink()
    assert followed.new_lines() == []


def test_following_logs_switches_to_the_servers_new_log_file(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """As with logging_collector, which begins a new file: that one is read from its start."""
    now = {"postgresql": tmp_path / "first"}
    now["postgresql"].write_text("before\n")
    monkeypatch.setattr(
        "outlast._internal.frontends.cli.lab.followed_logs.log_files", lambda _cluster, _node: now
    )
    cluster: Any = SimpleNamespace()
    logs = FollowedLogs(cluster, ["n1"])
    logs.begin()
    assert logs.new_lines() == []
    now["postgresql"] = tmp_path / "second"
    now["postgresql"].write_text("after\n")
    assert logs.new_lines() == [("n1", "postgresql", "after")]
