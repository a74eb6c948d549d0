"""A gap of the lab excuses a failure only in a run that met it, and a script's command is missing only if tried."""

import shutil

import pytest
from lab_ssh import EXAMPLE
from many_entries import edit

from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.sandbox.gap_evidence import gaps_of

HOOK = "/etc/patroni/role-change.sh"


@pytest.fixture
def prod(tmp_path):
    return shutil.copytree(EXAMPLE, tmp_path / "prod")


def gaps(prod):
    stack = read_stack([str(prod)])
    return gaps_of(stack, {host.name: [HOOK] for host in stack.hosts})


@pytest.mark.parametrize(
    ("line", "is_listed"),
    [
        (
            """senders="$(psql -At -c "SELECT COUNT(*) FROM pg_stat_replication;" 2>/dev/null | tr -d ' ')" """,
            False,
        ),
        ("no-such-tool | cat", False),
        ("no-such-tool 2>/dev/null | cat", True),
        ("timeout 5 no-such-tool", True),
        ("/opt/no-such-script.sh", True),
    ],
)
def test_a_missing_command_is_listed_in_advance_only_if_no_run_could_show_it(prod, line, is_listed):
    edit(prod, f"db?{HOOK}", "set -e", f"{line}\nset -e")
    assert any(difference.decisive for difference in read_stack([str(prod)]).differences) == is_listed


def test_a_gap_in_a_script_is_met_only_if_the_script_ran(prod):
    edit(prod, f"db?{HOOK}", "set -e", "aws ec2 assign-private-ip-addresses\nset -e")
    gap, *_ = gaps(prod)
    assert gap.was_met({HOOK}, "") and not gap.was_met({"/etc/other.sh"}, "aws")


def test_a_missing_hook_is_met_only_if_a_log_names_it(prod):
    edit(prod, "db?/**/patroni.yml", "role-change.sh", "gone.sh")
    gap, *_ = gaps(prod)
    assert gap.was_met((), "Failed to execute ['/etc/patroni/gone.sh']") and not gap.was_met((), "no action")


def test_a_timer_that_does_not_run_leaves_no_trace_and_is_always_met(prod):
    (prod / "db1/etc/systemd/system/fence.timer").write_text("[Timer]\nOnUnitActiveSec=5\n")
    (gap,) = gaps(prod)
    assert gap.was_met((), "")
