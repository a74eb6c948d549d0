"""A script of keepalived cannot pass with rights that only the lab gives it."""

import pytest
from changed_files import sound_cluster
from many_entries import edit
from offline import write_files

from outlast._internal.places.as_written.production.script_users import keepalived_scripts
from outlast._internal.places.as_written.reading.reader import read_stack

CONF, CHECK = "db1/etc/keepalived/keepalived.conf", "/etc/keepalived/check-haproxy.sh"
ACCOUNT = {"db1/etc/passwd": "keepalived_script:x:990:990::/:/usr/sbin/nologin\n"}


def stack_with(tmp_path, settings, command, files):
    site = sound_cluster("patroni", tmp_path)
    edit(site, CONF, "enable_script_security\n    script_user root", settings)
    edit(site, CONF, f'"{CHECK}"', command)
    write_files(site, files)
    return read_stack([str(site)])


@pytest.mark.parametrize(
    ("settings", "command", "files", "user"),
    [
        ("", CHECK, {}, "root"),
        ("", CHECK, ACCOUNT, "keepalived_script"),
        ("script_user ann", CHECK, ACCOUNT, "ann"),
        ("script_user ann", f"{CHECK}\n    user bob staff", {}, "bob"),
    ],
)
def test_a_script_has_the_user_that_keepalived_would_choose(tmp_path, settings, command, files, user):
    host = stack_with(tmp_path, settings, command, files).hosts[0]
    assert [script.user for script in keepalived_scripts(host)] == [user]


@pytest.mark.parametrize(
    ("settings", "command", "files", "doubts"),
    [
        ("script_user root", '"/usr/bin/pkill -0 haproxy"', {}, []),
        ("script_user ann", '"/usr/bin/pgrep haproxy"', {}, []),
        ("script_user ann", '"/usr/bin/sudo pkill -0 haproxy"', {}, []),
        ("script_user haproxy", '"/usr/bin/pkill -0 haproxy"', {}, []),
        ("", '"/usr/bin/pkill -0 haproxy"', ACCOUNT, ["this script runs pkill as keepalived_script"]),
        (
            "script_user ann",
            CHECK,
            {f"db1{CHECK}": "#!/bin/sh\nip addr show\nip route add 192.0.2.64/26 dev ens192\n"},
            ["this script runs ip route add as ann"],
        ),
        ("enable_script_security", "/usr/bin/true", ACCOUNT, []),
        ("enable_script_security", CHECK, {}, ["no user is stated for a script"]),
        (
            "enable_script_security\nscript_user root",
            "/home/ann/check.sh",
            {"db1/home/ann/check.sh": "#!/bin/sh\ntrue\n"},
            ["root runs a script below /home/ann/"],
        ),
    ],
)
def test_a_right_that_the_real_user_lacks_prevents_a_pass(tmp_path, settings, command, files, doubts):
    stack = stack_with(tmp_path, settings, command, files)
    assert [difference.yours for difference in stack.differences if difference.decisive] == doubts
