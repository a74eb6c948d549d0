"""The commands in a script are found, and judged by the output of ``sudo -l``."""

import pytest

from outlast._internal.deployment.commands import ProgramCall, command_lines, invocations, with_constants
from outlast._internal.deployment.facts.sudo import sudo_problem

LISTING = """Matching Defaults entries for postgres on db1:
    env_reset, {defaults}

User postgres may run the following commands on db1:
    (root) NOPASSWD: /usr/sbin/ip addr *, /usr/bin/systemctl reload pgbouncer, PASSWD: /usr/bin/killall, /bin/kill
    (root) /usr/bin/systemctl stop haproxy
"""


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("/opt/fence.sh %n > /tmp/log", [("/opt/fence.sh", ("%n",), "", False)]),
        ("bash /opt/fence.sh", [("/opt/fence.sh", (), "", True)]),
        ("if sudo -n -u etcd /bin/ls; then exit; fi", [("/bin/ls", (), "etcd", False)]),
        ("sudo sh -c 'ip a && true'", [("ip", ("a",), "root", True), ("true", (), "root", True)]),
        ("ssh db2 sudo reboot", [("ssh", ("db2", "sudo", "reboot"), "", False)]),
        ("$PROGRAM start", []),
    ],
)
def test_a_command_is_split_into_its_programs(command, expected):
    assert list(invocations(command)) == [ProgramCall(*one) for one in expected]


@pytest.mark.parametrize(
    ("command", "defaults", "expected"),
    [
        ("sudo ip addr add $VIP dev eth0", "", ""),
        ("sudo systemctl reload pgbouncer", "", ""),
        ("sudo systemctl $VERB pgbouncer", "", ""),
        ("sudo systemctl restart pgbouncer", "", "no sudo rule allows it"),
        ("sudo arping $VIP", "", "no sudo rule allows it"),
        ("sudo systemctl stop haproxy", "", "sudo asks for a password"),
        ("sudo kill $PID", "", "sudo asks for a password"),
        ("sudo kill $PID", "!authenticate", ""),
        ("sudo ip addr show", "requiretty", "sudo's requiretty is on, and a service has no terminal"),
        ("sudo ip addr show", "requiretty, !requiretty", ""),
    ],
)
def test_a_sudo_command_needs_a_rule_without_a_password(command, defaults, expected):
    (call,) = invocations(command)
    assert sudo_problem(LISTING.format(defaults=defaults), call, is_refused=False) == expected


def test_the_commands_of_a_case_are_found_with_their_constants():
    script = """#!/bin/sh
VIP=192.0.2.20
DEV=eth0
[ -e /sys/class/net/bond0 ] && DEV=bond0
case $2 in
  master|primary) sudo -n ip addr add "$VIP/24" dev $DEV;;
  *)
    sudo -n ip addr del ${VIP}/24 dev eth0;;
esac
"""
    calls = [call for line in command_lines(with_constants(script)) for call in invocations(line.text)]
    assert [" ".join(call.arguments) for call in calls if call.sudo_user] == [
        "addr add 192.0.2.20/24 dev $DEV",
        "addr del 192.0.2.20/24 dev eth0",
    ]
