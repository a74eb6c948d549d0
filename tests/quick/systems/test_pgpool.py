"""Pgpool-II's configuration and the parsing of its tools' output, without a running Pgpool-II."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.frontends.cli.operate.balancers import spelled
from outlast._internal.lab.hosts.base import Completed, Program
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.systems.pgpool import settings
from outlast._internal.systems.pgpool.pcp import Pcp, PcpError
from outlast._internal.systems.pgpool.system import PgpoolSystem
from outlast._internal.testing.fake_host import FakeHost

SECRETS = {
    user: f"secret-of-{user}" for user in ("postgres", "appuser", settings.PCP_USER, settings.AGENT_USER)
}
WORDS = Credentials(SECRETS, Path("pgpass"))

TWO_NODES = """Hostname               : 172.31.1.20
Port                   : 5432
Status                 : 2
Weight                 : 0.500000
Status Name            : up
Backend Status Name    : up
Role                   : primary
Backend Role           : primary
Replication Delay      : 0
Replication State      :
Replication Sync State :
Last Status Change     : 2026-11-20 23:49:46

Hostname               : 172.31.1.21
Port                   : 5432
Status                 : 3
Weight                 : 0.500000
Status Name            : down
Backend Status Name    : up
Role                   : standby
Backend Role           : standby
Replication Delay      : 128
Replication State      : streaming
Replication Sync State : async
Last Status Change     : 2026-11-20 23:49:46
"""


def conf(spec: ClusterSpec) -> str:
    return settings.files(spec, settings.balancers(spec)[0], WORDS)[settings.CONF]


def test_every_server_is_a_backend_with_its_node_id() -> None:
    nodes = [{"name": "a", "tags": {"node_id": 0}}, {"name": "b", "tags": {"node_id": 7}}]
    spec = ClusterSpec(system="pgpool", nodes=nodes, services=[{"name": "lb", "kind": "pgpool"}])
    assert f"backend_hostname7 = '{spec.nodes[1].address}'" in conf(spec)
    assert "backend_application_name7 = 'b'" in conf(spec)


def test_node_ids_are_stable_and_unique_after_a_node_leaves() -> None:
    nodes = [{"name": "a", "tags": {"node_id": 0}}, {"name": "c", "tags": {"node_id": 2}}, "d", "e"]
    spec = ClusterSpec(system="pgpool", nodes=nodes)
    assert settings.node_ids(spec) == {"a": 0, "c": 2, "d": 3, "e": 4}


def test_promote_only_sets_no_follow_primary_command() -> None:
    lines = conf(load_cluster("pgpool", ["pgpool.failover_command=promote-only"]))
    assert "promote %d %m %P" in lines
    assert "follow_primary_command = ''" in lines


def test_actions_may_be_spelled_as_options() -> None:
    assert spelled(["-v", "--init", "--config", "f"]) == ["-v", "init", "--config", "f"]
    assert spelled(["--remove-replica", "replica2"]) == ["remove-replica", "replica2"]


def test_user_settings_override_defaults_and_change_the_predicted_outage() -> None:
    spec = load_cluster("pgpool", ["pgpool.health_check_period=9", "pgpool.load_balance_mode=false"])
    lines = conf(spec).splitlines()
    assert "load_balance_mode = 'off'" in lines
    assert settings.outage_model(spec).outage_s == 9 + 3 * 4 + 2 + 5
    assert settings.outage_model(load_cluster("pgpool", ["profile=fast"])).outage_s == 11


def test_passwords_appear_only_in_password_files() -> None:
    spec = load_cluster("pgpool")
    files = settings.files(spec, settings.balancers(spec)[0], WORDS)
    for name, text in files.items():
        if name not in (settings.PASSWORDS, settings.PCP_PASSFILE):
            assert "secret-of" not in text, name


class ToolHost(FakeHost):
    """A host whose PCP tools give scripted answers."""

    def __init__(self, answer: Completed) -> None:
        super().__init__(Path("/lab/hosts/pgpool"), "pgpool", "172.28.0.14")
        self.answer = answer
        self.asked: list[Program] = []

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        self.asked.append(program)
        return self.answer


@pytest.fixture(autouse=True)
def _tools(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "outlast._internal.systems.pgpool.pcp.program", lambda name, _image: f"/usr/sbin/{name}"
    )


async def test_backends_are_parsed_from_pcp_output() -> None:
    host = ToolHost(Completed(0, TWO_NODES, ""))
    first, second = await Pcp(host).nodes()
    assert (first.number, first.status, first.role, first.attached) == (0, "up", "primary", True)
    assert (second.number, second.status, second.pg_status, second.attached) == (1, "down", "up", False)
    assert second.lag_bytes == 128
    assert not any("secret" in word for word in host.asked[0].argv)


async def test_a_pcp_error_quotes_pgpools_message() -> None:
    host = ToolHost(Completed(1, "", "FATAL:  authentication failed for user\n"))
    with pytest.raises(PcpError, match="authentication failed"):
        await Pcp(host).attach(1)


class DroppingHost(ToolHost):
    """Drops the first connection, as Pgpool-II may while it restarts its PCP process."""

    async def run(self, program, **options):
        answer = await super().run(program, **options)
        return DROPPED if len(self.asked) == 1 else answer


DROPPED = Completed(1, "", "ERROR: unable to read data from socket.\n")


async def test_a_dropped_connection_is_opened_once_more_unless_the_call_could_start_a_failover() -> None:
    assert len(await Pcp(DroppingHost(Completed(0, TWO_NODES, ""))).nodes()) == 2
    with pytest.raises(PcpError, match="pcp_promote_node failed: ERROR: unable to read"):
        await Pcp(DroppingHost(Completed(0, "", ""))).promote(1, switchover=True)
    broken = ToolHost(DROPPED)
    with pytest.raises(PcpError, match="unable to read"):
        await Pcp(broken).stop()
    assert len(broken.asked) == 2


def test_a_pgpool_cluster_requires_a_pgpool_service() -> None:
    spec = ClusterSpec(system="pgpool")
    assert PgpoolSystem().unavailable_reason(spec) == "a pgpool cluster requires a service with kind: pgpool"


def test_settings_follow_their_backends_when_a_node_is_removed() -> None:
    stated = (
        "backend_weight0=3",
        "backend_flag1=DISALLOW_TO_FAILOVER",
        "backend_weight2=0",
        "wd_port2=9001",
        "app_name_redirect_preference_list=psql:1,reports:2",
    )
    spec = load_cluster("pgpool", [f"pgpool.{setting}" for setting in stated])
    assert settings.own_parameters(settings.renumbered(spec, 1)) == {
        "backend_weight0": "3",
        "backend_weight1": "0",
        "wd_port2": "9001",
        "app_name_redirect_preference_list": "reports:1",
    }


def test_a_duration_with_a_unit_gives_the_same_failures_as_its_seconds() -> None:
    def failures(*durations: str) -> object:
        names = ("health_check_period", "wd_heartbeat_deadtime", "sr_check_period")
        stated = [f"pgpool.{name}={value}" for name, value in zip(names, durations, strict=True)]
        spec = load_cluster("pgpool-watchdog", stated)
        return [failure.drill.timeline for failure in PgpoolSystem().failures(spec)]

    assert failures("5s", "1min", "2s") == failures("5", "60", "2")
