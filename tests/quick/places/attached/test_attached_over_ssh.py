"""The hosts of ``outlast attach ssh://``, and the permissions that refer to them."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from pydantic import ValidationError

from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.places.attached.api_tls import ApiTls
from outlast._internal.places.attached.attachment import read_file, write_file
from outlast._internal.places.attached.spec import OBSERVED, AttachedHost, AttachedNode, AttachedSpec
from outlast._internal.places.attached.ssh import secrets
from outlast._internal.places.attached.ssh.discovery import hosts_in

HOST = AttachedHost(name="db1", via="ssh://db1", units={"postgres": "", "patroni": "patroni@15-main"})
SPEC = AttachedSpec(name="staging", nodes=(AttachedNode(name="db1", host="db1"),), hosts=(HOST,))


def test_the_first_user_of_a_url_applies_to_its_other_hosts() -> None:
    assert hosts_in(["ssh://admin@db1,db2:2222,root@[2001:db8::1]", "ssh://lb1"]) == [
        "ssh://admin@db1",
        "ssh://admin@db2:2222",
        "ssh://root@[2001:db8::1]",
        "ssh://lb1",
    ]


@pytest.mark.parametrize("url", ["ssh://", "ssh://db1,", "ssh://-oX=1", "ssh://db1:0", "ssh://me:Canary@db1"])
def test_an_invalid_url_is_rejected_without_being_shown(url: str) -> None:
    with pytest.raises(ConfigError, match="expected ssh://") as raised:
        hosts_in([url])
    assert "Canary" not in str(raised.value)


@pytest.mark.parametrize(
    ("via", "destination"),
    [
        ("ssh://admin@[2001:db8::1]:2222", ["-p", "2222", "--", "admin@2001:db8::1"]),
        ("[2001:db8::1]", ["--", "2001:db8::1"]),
        ("ssh://db1:2222", ["--", "ssh://db1:2222"]),
    ],
)
def test_an_ipv6_address_reaches_ssh_without_brackets(via: str, destination: list[str]) -> None:
    assert MachineAccess(via).command(["true"])[-len(destination) - 1 :] == [*destination, "true"]


def test_all_faults_include_a_switchover_but_nothing_shared() -> None:
    spec = replace(SPEC, allow=("faults=all",))
    assert spec.allows("switchover")
    assert spec.allows("faults=net_partition")
    assert not any(map(spec.allows, ("load", "shared=db1", "other-writers", "faults=disk_full", "failover")))


def test_a_permission_for_an_unknown_host_is_rejected() -> None:
    with pytest.raises(ValidationError, match="shared=lb1 names no host"):
        replace(SPEC, allow=("shared=db1,lb1",))


def test_a_new_observation_keeps_only_the_shared_entries_that_the_user_wrote() -> None:
    host = replace(HOST, shared={"etcd": f"{OBSERVED}old", "haproxy": "production uses it"})
    assert host.with_observed({}).shared == {"haproxy": "production uses it"}


def test_the_file_keeps_a_program_that_has_no_unit(tmp_path: Path) -> None:
    write_file(tmp_path / "staging.yaml", SPEC)
    assert read_file(tmp_path / "staging.yaml") == SPEC


async def test_a_node_that_was_down_is_asked_for_its_certificate_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    up, asked = {"db1"}, []

    async def read_node(access: MachineAccess, _unit: str) -> secrets._NodeSecrets:
        asked.append(access.via)
        if access.via not in up:
            raise HostError("Patroni is not running")
        return secrets._NodeSecrets(("postgres", ""), ("api", "Canary"), certificate="")

    monkeypatch.setattr(secrets, "_read_node", read_node)
    monkeypatch.setattr(secrets, "_ASK_AGAIN_S", 0)
    hosts = secrets.HostSecrets(((MachineAccess("db1"), ""), (MachineAccess("db2"), "")), ApiTls())
    assert await hosts.login() == ("api", "Canary")
    up.add("db2")
    await hosts.context()
    await hosts.context()
    assert asked == ["db1", "db2", "db2"]
