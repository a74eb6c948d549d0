"""A drill in place, on a Patroni cluster whose standbys could decode the WAL."""

import os

import pytest
import skips
from program import outlast
from ssh_staging import staging_lab
from strangers import write_json

pytestmark = [
    pytest.mark.lab,
    pytest.mark.slow,
    pytest.mark.timeout(400),
    skips.needs("sshd", "ssh", "nft"),
    skips.unless("sshd needs root" if os.geteuid() else None),
]

SETTINGS = (
    "sync=on",
    "postgresql.parameters.wal_level=logical",
    "patroni.ttl=20",
    "patroni.loop_wait=2",
    "patroni.retry_timeout=8",
)
POWER_OFF = {
    "name": "power-off",
    "workload": {"append": {"clients": 1, "rate": 20}},
    "timeline": [{"at": 12, "fault": "host_power_off", "on": "primary", "heal": "after_failover"}],
    "duration": 70,
    "checks": {"outage_s": 90},
}


def test_a_node_that_is_powered_off_and_returns_is_not_an_unseen_standby(tmp_path_factory):
    with staging_lab(tmp_path_factory, *SETTINGS) as staging:
        staging.attach()
        drill = write_json(staging.home / "power-off.json", POWER_OFF)
        done = outlast("drill", drill, "--lab", "staging", timeout_s=300)
    assert done.code == 0, done
