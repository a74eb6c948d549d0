"""The units that the lab supplies restart and stop their programs as the distribution's do."""

from pathlib import Path

import pytest
from skips import cannot

from outlast._internal.deployment.formats.units import load_unit
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.services import supply_units


@pytest.mark.parametrize(
    "name", ["etcd", "haproxy", "keepalived", "patroni", "patroni@", "pgbouncer", "pgpool2"]
)
def test_a_supplied_unit_restarts_like_the_packaged_one(name):
    path = f"/usr/lib/systemd/system/{name}.service"
    cannot(None if Path(path).exists() else f"{path} is not installed")
    host = StackHost("db1", [])
    supply_units(host)
    supplied = load_unit(name, host.files, host.text, "db1")
    packaged = load_unit(name, [path], lambda file: Path(file).read_text(), "db1")
    for key, default in {"Restart": "no", "RestartSec": "", "KillMode": "", "KillSignal": ""}.items():
        assert supplied.get(key, default) == packaged.get(key, default), key
