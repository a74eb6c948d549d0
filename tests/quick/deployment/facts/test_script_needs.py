"""What a failover script needs beyond the programs that it runs."""

import pytest

from outlast._internal.deployment.commands import invocations, remote_program, written_files


@pytest.mark.parametrize(
    ("code", "paths"),
    [
        ('set -e\necho "$(date) promoted" >> /var/log/a.log', ["/var/log/a.log"]),
        ('echo "$(date) promoted" >> /var/log/a.log', []),
        ("LOG=/var/log/a.log\nrepmgr standby promote >> $LOG 2>&1", ["/var/log/a.log"]),
        ("printf '%s' \"$1\" > /etc/pgbouncer/databases.ini", ["/etc/pgbouncer/databases.ini"]),
        ("set -e\ndate > /var/log/a.log || true", []),
        ("ssh db2 'date > /etc/remote'\ndate > /dev/null\ndate > /var/log/$NAME", []),
        ("mkdir -p /var/tmp/a\ndate > /var/tmp/a/b", []),
    ],
)
def test_only_a_redirection_that_matters_is_checked(code, paths):
    assert list(written_files(f"#!/bin/bash\n{code}\n")) == paths


@pytest.mark.parametrize(
    ("command", "program"),
    [
        ("ssh -o BatchMode=yes -T $host /usr/local/bin/repoint.sh db2", "/usr/local/bin/repoint.sh"),
        ("ssh root@db2 /usr/local/bin/repoint.sh", ""),
        ("ssh db2", ""),
    ],
)
def test_a_script_that_runs_as_the_same_user_on_another_node_is_found(command, program):
    assert [remote_program(call) for call in invocations(command)] == [program]
