"""The state of keepalived's instances is read from its journal."""

import pytest

from outlast._internal.deployment.facts.proxies import vrrp_states

START = "Starting Keepalived v2.2.7 (01/16,2022)\n"
BACKUP = "VRRP_Script(runs) succeeded\n(database) Entering BACKUP STATE\n"
FAILED = "VRRP_Script(runs) failed (exited with status 1)\n"


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        (START + BACKUP, "BACKUP"),
        (START + BACKUP + FAILED + "(database) Entering FAULT STATE\n", "FAULT"),
        (START + BACKUP + START + FAILED, "FAULT"),
        (START + FAILED + BACKUP, "BACKUP"),
        (START + BACKUP + START, None),
    ],
)
def test_the_last_state_since_the_start_counts(log, expected):
    assert vrrp_states(log, ["database"]).get("database") == expected
