"""The syntax of a .pgaf file, and that each of its assertions can fail."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace
from typing import cast
from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.hosts.base import Completed, Host
from outlast._internal.postgres.builds.install import NEEDED, PostgresInstall
from outlast._internal.systems.pg_auto_failover.pgaf.autoctl import (
    create_words,
    node_ini,
    older_spelling,
    refuse_newer_features,
)
from outlast._internal.systems.pg_auto_failover.pgaf.image import PgafImage
from outlast._internal.systems.pg_auto_failover.pgaf.interpreter import Interpreter
from outlast._internal.systems.pg_auto_failover.pgaf.language import PgafFile, load_pgaf
from outlast._internal.systems.pg_auto_failover.pgaf.runner import PgafRun
from outlast._internal.systems.pg_auto_failover.pgaf.service import PgafService


def load(folder: Path, commands: str, nodes: str = "a b", more: str = "") -> PgafFile:
    (folder / "x.pgaf").write_text(
        f"cluster {{ monitor formation {{ {nodes} }} }}\nstep one {{\n{commands}\n}}\n{more}"
    )
    return load_pgaf(folder / "x.pgaf")


@pytest.mark.parametrize(
    ("commands", "nodes", "more", "said"),
    [
        ("reboot a", "a", "", ":3: syntax error at 'reboot a'"),
        ("compose kill c", "a", "", ":3: unknown service c"),
        ("exec a echo 'open", "a", "", ":3: no closing quotation"),
        ("exec a # nothing", "a", "", ":3: the command does not specify a program"),
        ("expect error", "a", "", ":3: syntax error"),
        ("", "a a", "", ":1: .*distinct names"),
        ("", 'a image "mine"', "", ":1: requires a container image"),
        ("", "a auth cert", "", ":1: auth cert requires ssl verify-ca"),
        ("", "a worker group one", "", ":1: syntax error at 'one"),
        ("", 'a volume v "/../../etc"', "", ":1: .*must be an absolute path"),
        ("", "a", "step one {}", ":5: one is defined twice"),
        ("", "a", "sequence two", ":5: unknown step two"),
        ("", "a", "sequence", "no steps to run"),
        ("", "a", "step two {", ":5: syntax error"),
    ],
)
def test_a_mistake_is_named_with_its_line(
    commands: str, nodes: str, more: str, said: str, tmp_path: Path
) -> None:
    with pytest.raises(ConfigError, match=said):
        load(tmp_path, commands, nodes, more)


def test_an_older_pg_autoctl_gets_equivalent_commands_or_is_refused(tmp_path: Path) -> None:
    file = load(tmp_path, "", "a async candidate-priority 0")
    assert " ".join(create_words(node_ini(file, file.members[1], "/data"))).endswith(
        "priority 0 --replication-quorum false"
    )
    assert older_spelling(["sh", "-c", "pg_autoctl manual service pgctl on"])[2] == "pg_autoctl do pgctl on"
    with pytest.raises(UnavailableError, match=r"fsm step \(line 3\)"):
        refuse_newer_features(load(tmp_path, "fsm step a"))


def test_each_member_is_configured_with_its_citus_role_and_group(tmp_path: Path) -> None:
    (tmp_path / "x.pgaf").write_text(
        """cluster { monitor formation shop secondary false num-sync 0 {
            head coordinator
            node reader { worker group 2 citus-secondary citus-cluster-name reports }
        } } step one {}"""
    )
    file = load_pgaf(tmp_path / "x.pgaf")
    monitor, head, reader = (node_ini(file, member, "/data") for member in file.members)
    assert dict(monitor["formation shop"]) == {
        "kind": "citus",
        "secondary": "false",
        "num_sync_standbys": "0",
    }
    assert [
        (ini["node"]["kind"], ini["formation"]["group"], dict(ini["citus"])) for ini in (head, reader)
    ] == [
        ("coordinator", "0", {}),
        ("worker", "2", {"role": "secondary", "cluster_name": "reports"}),
    ]


@pytest.mark.parametrize(
    ("nodes", "said"), [("a coordinator", "Citus"), ("a ssl verify-ca", "ssl verify-ca")]
)
def test_features_that_an_older_pg_autoctl_lacks_are_refused(nodes: str, said: str, tmp_path: Path) -> None:
    with pytest.raises(UnavailableError, match=f"uses {said},"):
        refuse_newer_features(load(tmp_path, "", nodes))


@pytest.mark.parametrize(
    ("cluster", "said"),
    [
        ("formation { a coordinator }", "requires Citus, which is not installed for the PostgreSQL in"),
        ("formation { a debian-cluster main }", "requires pg_createcluster and Debian's PostgreSQL 99"),
        ('image "pgaf:current" formation { a }', "requires two builds"),
    ],
)
def test_what_a_build_lacks_is_refused_before_a_lab_is_made(cluster: str, said: str, tmp_path: Path) -> None:
    for name in (*(f"bin/{program}" for program in (*NEEDED, "pg_autoctl")), "lib/pgautofailover.so"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch(0o700)
        (tmp_path / name).write_text("#!/bin/sh\necho 'postgres (PostgreSQL) 99.1\npg_autoctl node'")
    (tmp_path / "x.pgaf").write_text(f"cluster {{ monitor {cluster} }} step one {{}}")
    spec = load_cluster("pg_auto_failover", [f"bin.postgres={tmp_path}", f"bin.pg_autoctl={tmp_path}"])
    with pytest.raises(UnavailableError, match=said):
        PgafImage(load_pgaf(tmp_path / "x.pgaf"), spec)


class Scripted(PgafService):
    """A standby with two rows. As a monitor, its primary is briefly assigned draining before each poll."""

    is_on = True
    log = Path(__file__)

    async def run(self, *argv: str, may_boot: bool = False) -> Completed:
        nodes = [["a", "a", "primary", "primary", True, 0], ["b", "b", "catchingup", "secondary", True, 0]]
        nodes += [["c", "c", "single", "single", True, 1]]
        if argv == ("wordy",):
            return Completed(1, "", "7 INFO hello\n7 ERROR the cause\n" + "7 ERROR a consequence\n" * 5)
        if "jsonb" in argv[-1]:
            return Completed(0, json.dumps([nodes, [["a", "a", "primary", "draining", True, 0]]]), "")
        return (
            Completed(1, "", "ERROR:  25006: no")
            if argv[-1] in ("INSERT", "false")
            else Completed(0, "1\n2\n", "")
        )


def scripted(file: PgafFile) -> dict[str, Scripted]:
    postgres = PostgresInstall("18.0", file.path.parent, "build")
    image = cast(PgafImage, SimpleNamespace(postgres=postgres, is_upgrade=False, pgdata=lambda _: "/data"))
    return {member.name: Scripted(file, member, cast(Host, None), image) for member in file.members}


@pytest.mark.parametrize(
    ("command", "true", "false"),
    [
        ("sql b { SELECT } expect { %s }", "{ 1 } { 2 }", "{ 2 } { 1 }"),
        ("sql b { %s }", "SELECT", "INSERT"),
        ("sql b { %s } expect error", "INSERT", "SELECT"),
        ("sql b { INSERT } expect error %s", "25006", "42P01"),
        ("exec b %s", "true", "false"),
        ("exec-fails b %s", "false", "true"),
        ('logs b %s contains "Scripted"', "", "not"),
        ("assert b %s is secondary", "assigned-state", "state"),
        ("assert %s while { sleep 0s }", "b stays secondary", "a stays primary"),
        ("wait until a %s is draining", "assigned-state", "state"),
        ("wait until a state is primary and b %s = secondary", "assigned-state", "state"),
        ("wait until primary%s", "", ", secondary"),
        ("wait until single in group %s", "1", "0"),
        ("wait until primary, single in group %s", "1", "0"),  # more than group 1 has nodes
    ],
)
async def test_each_assertion_can_fail(
    command: str, true: str, false: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("TIMEOUT_S", "PAUSE_S", "LOOK_S"):
        monkeypatch.setattr(f"outlast._internal.systems.pg_auto_failover.pgaf.interpreter.{name}", 0.0)
    file = load(tmp_path, f"{command % true}\n{command % false}", "a b c worker group 1")
    with pytest.raises(ClusterError, match=r"^line 4"):
        await Interpreter(scripted(file), print).run(file.steps[0][1])


async def test_a_repeated_deadlock_stays_in_the_findings(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("bring_up", "_poll_monitor"):
        monkeypatch.setattr(Interpreter, name, AsyncMock())
    monkeypatch.setattr(Interpreter, "_query", AsyncMock(side_effect=[ClusterError("DeadLockReport"), ""]))
    file = load(tmp_path, "perform failover")
    findings = await PgafRun._steps(Mock(_file=file), scripted(file), RunRequest(1))
    assert {finding.verdict.value for finding in findings} == {"pass"}
    assert "DeadLockReport" in findings[-1].summary


async def test_a_program_that_fails_is_quoted_with_its_first_error(tmp_path: Path) -> None:
    services = scripted(load(tmp_path, ""))
    with pytest.raises(ClusterError, match="exited with status 1: 7 ERROR the cause 7 ERROR a consequence"):
        await services["a"].output("wordy")
