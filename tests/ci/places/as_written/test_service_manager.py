"""In a real lab, the service manager runs timers with their periods, and keeps services in their sandboxes."""

import asyncio
import time
from itertools import pairwise

import pytest
from program import outlast
from skips import needs
from sound_files import write
from waiting import delay

from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.as_written.guest.client import CONTROL
from outlast._internal.places.as_written.running.scripts import run_script, try_service
from outlast._internal.places.as_written.sandbox import hosts

pytestmark = [pytest.mark.lab, needs("ip")]
UNITS = "etc/systemd/system"
PERIOD_S = 3
SETTINGS = """\
listen_addresses = '*'
unix_socket_directories = '/run/postgresql'
archive_mode = on
archive_command = 'cp %p /mnt/wal/%f'
"""
PRESET = "enable postgresql-16.service\nenable tick.timer\nenable lazy.timer\n"
SERVER = """\
[Service]
Type=notify
User=postgres
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
ReadWritePaths=/var/lib/pgsql /run/postgresql /mnt/wal
ExecStart=/usr/pgsql-16/bin/postgres -D /var/lib/pgsql/16/data
"""
# The directives of a service, its shell code, and whether that works.
SERVICES = [
    (
        "User=postgres",
        "touch /etc/a /srv/a ~root/a; test -w /dev/watchdog; sudo true; ip link show eth0",
        True,
    ),
    ("ProtectSystem=full", "touch /etc/a", False),
    ("ProtectSystem=full", "touch /srv/a; ip address add 192.0.2.200/24 dev eth0", True),
    ("User=postgres\nProtectSystem=strict", "sudo touch /srv/a", False),
    ("ProtectSystem=strict\nReadWritePaths=/srv\nStateDirectory=job", "touch /srv/a /var/lib/job/a", True),
    ("ProtectSystem=strict\nExecStartPre=+/usr/bin/touch /srv/early", "test -e /srv/early", True),
    ("ProtectSystem=strict\nReadWritePaths=/mnt", "touch /mnt/wal/a", True),
    ("ReadOnlyPaths=/mnt", "touch /mnt/wal/a", False),
    ("InaccessiblePaths=/srv/file", "grep text /srv/file", False),
    ("ProtectHome=yes", "test -e ~root/a", False),
    ("ProtectHome=read-only", "test -e ~root/a; test ! -w ~root/a", True),
    ("PrivateTmp=yes\nExecStartPre=/usr/bin/touch /tmp/own", "test -e /tmp/own; test ! -e /tmp/tick", True),
    ("", "test -e /tmp/own", False),
    ("User=postgres\nPrivateDevices=yes", "test -w /dev/watchdog", False),
    ("DevicePolicy=closed", "test -w /dev/watchdog", False),
    ("PrivateNetwork=yes", "ip link show eth0", False),
    ("User=postgres\nNoNewPrivileges=yes", "sudo true", False),
    ("NoNewPrivileges=yes", "sudo -u postgres true", True),
    ("ExecStartPre=-/bin/false\nEnvironment=A=1", "test $$(echo 1) = ${A}", True),
    ("ExecCondition=/bin/false", "false", True),
    ("", "[[ a ]]", True),  # sh is bash on Red Hat
]


def files():
    own = {
        f"{UNITS}/postgresql-16.service": SERVER,
        "var/lib/pgsql/16/data/postgresql.conf": SETTINGS,
        "var/lib/pgsql/16/data/pg_hba.conf": "local all all peer\nhost all all 192.0.2.0/24 md5\n",
        "etc/systemd/system-preset/50-stack.preset": PRESET,
        "etc/outlast/shared": "/mnt/wal\n",
        "dev/watchdog": "",
        "srv/file": "text\n",
    }
    for name, accuracy in (("tick", "AccuracySec=1ms"), ("lazy", ""), ("disabled", "AccuracySec=1ms")):
        triggers = f"OnBootSec=1\nOnUnitActiveSec={PERIOD_S}\n{accuracy}"
        own[f"{UNITS}/{name}.timer"] = f"[Timer]\n{triggers}\n[Install]\nWantedBy=timers.target\n"
        own[f"{UNITS}/{name}.service"] = f"[Service]\nExecStart=/bin/sh -c 'date +%%s.%%N >> /tmp/{name}'\n"
    for number, (lines, code, _) in enumerate(SERVICES):
        own[f"{UNITS}/job{number}.service"] = (
            f"[Service]\nType=oneshot\n{lines}\nExecStart=/bin/sh -ec '{code}'\n"
        )
    return {"hosts": "192.0.2.11 db1\n"} | {f"db1/{path}": text for path, text in own.items()}


async def test_timers_keep_their_periods_and_services_their_sandboxes(request, tmp_path):
    request.addfinalizer(lambda: outlast("down", "--lab=units"))
    directory = write(tmp_path / "prod", files())
    done = await asyncio.to_thread(outlast, "up", directory, "--name=units", timeout_s=200)
    assert done.code == 0, done.err
    cluster = lookup.attach("units")
    await check_timers(cluster)
    for number, (lines, code, works) in enumerate(SERVICES):
        done = await try_service(cluster.lab, "db1", f"job{number}", 30)
        assert (done.code == 0) == works, (lines, code, done.stdout)
    await check_boot(cluster)


async def starts_of(cluster, name, *, at_least=0):
    async def read():
        return list(map(float, (await run_script(cluster.lab, "db1", f"cat /tmp/{name} || true")).split()))

    async def too_few():
        return "" if len(await read()) >= at_least else "it has not"

    await wait_for(too_few, 30, f"{name}.timer to fire {at_least} times")
    return await read()


async def check_boot(cluster):
    """A boot empties /tmp, and starts only the enabled timers."""
    await cluster.lab.hosts["db1"].power_off()
    await cluster.lab.hosts["db1"].power_on()
    (hosts.root_of(cluster.lab, "db1") / CONTROL).unlink()
    await hosts.boot(cluster.lab.hosts["db1"])
    await hosts.wait_for_init(cluster.lab, "db1")
    await starts_of(cluster, "tick", at_least=2)
    assert await starts_of(cluster, "lazy") == await starts_of(cluster, "disabled") == []


async def check_timers(cluster):
    count = len(await starts_of(cluster, "tick")) + 1
    await starts_of(cluster, "tick", at_least=count)
    await delay(PERIOD_S / 3)
    fault_s = time.time()
    await cluster.note_running_services(["db1"])
    starts = await starts_of(cluster, "tick", at_least=count + 2)
    assert not [start_s for start_s in starts if fault_s + 1 < start_s < fault_s + PERIOD_S]
    assert min(later - earlier for earlier, later in pairwise(starts)) > PERIOD_S * 0.6
    assert len(await starts_of(cluster, "lazy")) <= 1 + (time.time() - starts[0]) // 60
    assert await starts_of(cluster, "disabled") == []
    await run_script(cluster.lab, "db1", "sudo systemctl start disabled.timer")
    await starts_of(cluster, "disabled", at_least=1)
