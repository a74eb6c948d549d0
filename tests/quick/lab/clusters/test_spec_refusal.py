"""Settings of a manager that the cluster does not run are refused, not ignored."""

import pytest
from program import outlast_in_process


@pytest.mark.parametrize(
    "arguments",
    [
        "validate patroni --set repmgr.reconnect_attempts=2",
        "up patroni --set repmgr.reconnect_attempts=2",
        "drill postgres-kill --set repmgr.reconnect_attempts=2",
        "validate postgres-kill --system streaming --set patroni.ttl=25",
    ],
)
def test_another_managers_section_is_refused(arguments):
    done = outlast_in_process(*arguments.split())
    assert done.code == 64
    assert f"{arguments.split()[-1].partition('=')[0]} would have no effect" in " ".join(done.err.split())
