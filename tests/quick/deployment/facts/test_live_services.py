"""What Outlast observes about a running service."""

import asyncio
import shutil
import subprocess
from collections import defaultdict
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from outlast._internal.deployment.facts import network
from outlast._internal.deployment.facts.clients import patroni_login
from outlast._internal.deployment.facts.managers import PeerLogin
from outlast._internal.deployment.facts.observe import _observe_version
from outlast._internal.deployment.facts.permissions import observe_permissions
from outlast._internal.deployment.facts.pooler_users import _users_of
from outlast._internal.deployment.facts.services import LiveService, _service
from outlast._internal.lab.hosts.attached.transport import MachineAccess

KEEPALIVED = """
global_defs {
  script_user usual
  enable_script_security
}
vrrp_script own {
  script /opt/own
  user postgres staff
}
vrrp_script plain {
  script /opt/plain
}
vrrp_instance db {
  notify_master /opt/notify root
}
"""


@pytest.fixture
def host():
    """A host whose commands run on this machine."""
    facts = SimpleNamespace(name="db1", unobserved=[], permissions=[], logins=[], units=[])
    return SimpleNamespace(access=MachineAccess(["env"]), facts=facts, is_root=False, service=lambda _: None)


def service_on(host, program, text="", pid="0", **parts):
    parts |= {"status": f"Name: {program}\nUid: 0\nGid: 0", "cmdline": program, "account": "root"}
    records = defaultdict(dict, {kind: {pid: part} for kind, part in parts.items()}, fact={"uid": "0"})
    service = _service(host, records, pid)
    service.texts["config.yml"] = text
    return service


async def test_each_keepalived_script_is_checked_as_its_own_user(host, monkeypatch):
    runners = {}

    async def ask(service, _subject, _script, arguments):
        runners.update(dict.fromkeys(arguments[1:], " ".join(service.runner)))
        return defaultdict(dict)

    monkeypatch.setattr(LiveService, "ask", ask)
    await observe_permissions(host, service_on(host, "keepalived", KEEPALIVED), {}, {})
    assert runners == {
        "read:config.yml": "",
        "run:/opt/own": "runuser -u postgres -g staff --",
        "run:/opt/plain": "runuser -u usual --",
        "secure:/opt/notify": "",
    }


async def test_a_relative_auth_file_is_read_from_the_working_directory(host, tmp_path):
    pooler = service_on(host, "pgbouncer", "[pgbouncer]\nauth_file = users.txt\n", cwd=str(tmp_path))
    (tmp_path / "users.txt").write_text('"app" "secret"\n')
    assert await _users_of(pooler) == {"app": "secret"}
    (tmp_path / "users.txt").unlink()
    assert await _users_of(pooler) is None
    assert host.facts.unobserved == ["PgBouncer's users"]


@pytest.mark.parametrize(
    ("error", "is_refused"),
    [('could not load private key file "a.key"', False), ("no pg_hba.conf entry", True)],
)
async def test_a_login_that_needs_sslpassword_is_unobserved(host, monkeypatch, error, is_refused):
    patroni = service_on(
        host, "patroni", "postgresql: {authentication: {replication: {sslpassword: secret}}}"
    )
    login = PeerLogin(patroni, "replication", patroni_login(patroni, "replication"))
    patroni.ask = AsyncMock(return_value={"worked": {}, "error": {"0": error}})
    monkeypatch.setattr(network, "_reachable", lambda *_: [("db2", login)])
    await network.observe_logins(host, [login], [])
    assert (bool(host.facts.logins), bool(host.facts.unobserved)) == (is_refused, not is_refused)
    assert "secret" not in str(patroni.ask.call_args)


def test_an_upgraded_program_has_the_version_that_still_runs(host, tmp_path):
    program = tmp_path / "etcd"
    shutil.copy(shutil.which("bash"), program)
    with subprocess.Popen([program], stdin=subprocess.PIPE) as process:
        program.unlink()
        program.write_text("#!/bin/sh\necho installed 9.9\n")
        program.chmod(0o755)
        service = service_on(host, "etcd", pid=str(process.pid), exe=f"{program} (deleted)")
        asyncio.run(_observe_version(service))
    assert "bash" in service.fact.version
    asyncio.run(_observe_version(service))
    assert (service.fact.version, host.facts.unobserved) == ("", ["the version of the running etcd"])
