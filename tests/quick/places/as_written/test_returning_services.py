"""Which services a host owes after a boot. tests/nightly/lab/test_services.py shows it on real hosts."""

import asyncio
from types import SimpleNamespace

import pytest

from outlast._internal.places.as_written.guest.firmware import BOOTS
from outlast._internal.places.as_written.running.returning_services import absent_services, note_running


class Hosts:
    """Two hosts with the same units, of which db1 is the primary."""

    def __init__(self, folder, units):
        self.units, self.root_of = units, folder.joinpath
        self.pids = {name: dict.fromkeys(("systemd", *units), 1) for name in ("db1", "db2")}
        self.facts = {"hosts": {name: {"data": "/"} for name in self.pids}}
        self.spec = SimpleNamespace(nodes=[SimpleNamespace(name=name) for name in self.pids])
        self.lab = SimpleNamespace(hosts={name: self.host(folder / name) for name in self.pids})
        (folder / "db2/standby.signal").touch()

    def host(self, folder):
        async def put(name, data):
            (folder / name).write_bytes(data)

        folder.mkdir()
        (folder / BOOTS).write_text(".")
        return SimpleNamespace(folder=folder, is_on=True, put=put)

    def services(self, host):
        return self.units

    async def process_ids(self, host, program):
        return [self.pids[host][program]] if program in self.pids[host] else []

    def reboot(self, host, *without):
        asyncio.run(note_running(self, [host]))
        self.pids[host] = {name: pid for name, pid in self.pids[host].items() if name not in without}
        with (self.root_of(host) / BOOTS).open("a") as boots:
            boots.write(".")

    def absent(self, primary):
        return asyncio.run(absent_services(self, primary))


@pytest.mark.parametrize(
    ("manager", "host", "primary", "lost", "is_owed"),
    [
        ("repmgrd", "db2", "db1", "repmgrd", True),
        ("repmgrd", "db1", "db1", "repmgrd", True),
        ("repmgrd", "db1", "db2", "pgbouncer", False),
        ("patroni", "db1", "db2", "pgbouncer", True),
        ("patroni", "db1", "db2", "keepalived", False),
        ("patroni", "db1", "db1", "keepalived", True),
    ],
)
def test_only_a_former_primary_may_keep_a_service_stopped(tmp_path, manager, host, primary, lost, is_owed):
    hosts = Hosts(tmp_path, (manager, "pgbouncer", "keepalived"))
    del hosts.pids["db2"]["keepalived"]
    hosts.reboot(host, lost)
    assert hosts.absent(primary) == (f"{host} has not started {lost} since it booted" if is_owed else "")


def test_a_service_that_a_fault_has_killed_is_not_owed(tmp_path):
    hosts = Hosts(tmp_path, ("patroni", "pgbouncer"))
    asyncio.run(note_running(hosts, ["db2"]))
    del hosts.pids["db2"]["pgbouncer"]
    assert not hosts.absent("db1")
    hosts.reboot("db2")
    assert not hosts.absent("db1")


def test_a_second_fault_does_not_cancel_what_is_owed(tmp_path):
    hosts = Hosts(tmp_path, ("patroni", "pgbouncer"))
    hosts.reboot("db2", "pgbouncer")
    hosts.reboot("db2")
    assert "pgbouncer" in hosts.absent("db1")
