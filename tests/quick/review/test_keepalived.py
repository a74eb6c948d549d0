"""keepalived's files are read as keepalived reads them, and only real mistakes are errors."""

import random
from pathlib import Path

import pytest
from sound_clusters import SECRET, write_cluster

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.model.keepalived import keepalived_in
from outlast._internal.review.files import corrected_files, review_files

ADDRESS, INTERVAL, STATE, TRACKED = "192.0.2.100/24", "interval 2", "state BACKUP", "        haproxy_alive"
SCRIPT = 'vrrp_script haproxy_alive {\n    script "/etc/keepalived/check-haproxy.sh"\n    interval 2\n}\n'
SECOND = (
    "vrrp_instance reads {\n virtual_router_id 62\n virtual_ipaddress { 192.0.2.101/24 brd 192.0.2.255 }\n}\n"
)
GROUP = "vrrp_sync_group both {\n group {\n shop\n reads\n }\n}\n"
LOGIN = f"authentication {{\n auth_type PASS\n auth_pass {SECRET}\n}}"
END = "\n    }\n}\n"


def write(directory, changes):
    """A change is the hosts, a text and its replacement."""
    write_cluster(directory, "by host")
    for hosts, old, new in changes:
        for path in directory.glob(f"{hosts}/etc/keepalived/keepalived.conf"):
            assert old in path.read_text()
            path.write_text(path.read_text().replace(old, new))
    return [str(directory)]


def findings(paths):
    items = [item for item in review_files(paths) if "keepalived" in Path(item.file).parent.name]
    assert SECRET not in repr(items)
    return {(item.rule, item.severity) for item in items if item.severity != "note"}


SOUND = {
    "quoted name": [("*", "script haproxy_alive", 'script "haproxy_alive"')],
    "comment without a space": [("*", TRACKED, f"{TRACKED}!{{ x")],
    "shared broadcast address": [
        ("*", ADDRESS, f"{ADDRESS} brd 192.0.2.255"),
        ("*", END, END + SECOND.replace("\n}", "\n track_script { haproxy_alive }\n}")),
    ],
    "tracked through its group": [("*", END, END + SECOND + GROUP)],
    "weight that outweighs": [("*", INTERVAL, "weight -11")],
    "positive weight": [("*", INTERVAL, "weight 11")],
    "weight cancelled where it is used": [("*", INTERVAL, "weight 2"), ("*", TRACKED, f"{TRACKED} weight 0")],
    "nopreempt only where it starts": [("*", INTERVAL, "weight -30"), ("db1", STATE, "nopreempt")],
    "script that stops keepalived": [
        ("*", INTERVAL, "weight 2"),
        ("*", "/etc/keepalived/check-haproxy.sh", "/bin/sh -c 'pidof haproxy || systemctl stop keepalived'"),
    ],
    "same interval": [("db3", "advert_int 1", "advert_int 1.0"), ("db2", "advert_int 1", "")],
    "same first eight characters": [("*", STATE, LOGIN), ("db3", SECRET, f'"{SECRET}x"')],
    "parameter": [("*", "global_defs", "$ID=61\nglobal_defs"), ("db3", "id 61", "id $ID")],
    "conditions": [("*", "virtual_router_id 61", "@db9 virtual_router_id 7\n@^db9 virtual_router_id 61")],
    "similar keyword": [("*", STATE, "track_src_ip")],
}
MISTAKES = {
    "tie": ([("*", INTERVAL, "weight -10")], "keepalived-weight", "error"),
    "small positive weight": ([("*", INTERVAL, "weight 2")], "keepalived-weight", "error"),
    "weight where it is used": ([("*", TRACKED, f"{TRACKED} weight -3")], "keepalived-weight", "error"),
    "weight in a group": (
        [("*", INTERVAL, "weight -50"), ("*", END, END + SECOND + GROUP)],
        "keepalived-weight",
        "error",
    ),
    "nopreempt": ([("*", INTERVAL, "weight -50"), ("*", STATE, "nopreempt")], "keepalived-weight", "warning"),
    "script that is not given": (
        [("*", INTERVAL, "weight 2"), ("*", "/etc/keepalived/check-haproxy.sh", "/opt/x")],
        "keepalived-weight",
        "warning",
    ),
    "standby that outranks the primary": (
        [
            ("*", INTERVAL, "weight 15"),
            ("*", "/etc/keepalived/check-haproxy.sh", "curl -f localhost:8008/primary"),
        ],
        "keepalived-weight",
        "warning",
    ),
    "late script": ([("*", SCRIPT, ""), ("*", END, END + SCRIPT)], "keepalived-late-script", "error"),
    "missing include": ([("*", SCRIPT, "include checks/*.conf\n")], "keepalived-no-script", "warning"),
    "sequence": ([("*", SCRIPT, "~SEQ(N, 1) $CHECK\n")], "keepalived-no-script", "warning"),
    "password": ([("*", STATE, LOGIN), ("db3", SECRET, f"x{SECRET}")], "keepalived-differs", "error"),
    "no password": ([("db[12]", STATE, LOGIN)], "keepalived-differs", "error"),
    "version": ([("db3", "script_user root", "vrrp_version 3")], "keepalived-differs", "error"),
    "condition": ([("*", "priority", "@db3 virtual_router_id 7\npriority")], "keepalived-router", "warning"),
    "misspelling": ([("*", "advert_int", "advert_itn")], "misspelt-key", "warning"),
}


@pytest.mark.parametrize("changes", SOUND.values(), ids=list(SOUND))
def test_a_sound_file_has_no_finding(tmp_path, changes):
    assert findings(write(tmp_path, changes)) <= {("host-differs", "warning")}


@pytest.mark.parametrize(("changes", "rule", "severity"), MISTAKES.values(), ids=list(MISTAKES))
def test_a_mistake_is_reported(tmp_path, changes, rule, severity):
    assert findings(write(tmp_path, changes)) - {("host-differs", "warning")} == {(rule, severity)}


def test_version_3_adopts_the_interval_of_the_holder(tmp_path):
    paths = write(tmp_path, [("*", STATE, "version 3"), ("db3", "advert_int 1", "advert_int 2")])
    assert findings(paths) == {("host-differs", "warning")}


def test_an_included_file_is_reviewed(tmp_path):
    paths = write(tmp_path, [("db1", SCRIPT, "include checks/*.conf\n")])
    (included := tmp_path / "db1/etc/keepalived/checks/haproxy.conf").parent.mkdir()
    included.write_text("include ../keepalived.conf\n" + SCRIPT.replace(INTERVAL, "interval 20"))
    (item,) = (item for item in review_files(paths) if item.file == str(included))
    assert (item.rule, item.line) == ("keepalived-slow-script", 4)


def test_a_router_id_is_corrected_in_its_own_instance(tmp_path):
    file, second = tmp_path / "db3/etc/keepalived/keepalived.conf", ("*", END, END + SECOND)
    write(tmp_path, [second])
    sound = file.read_bytes()
    assert corrected_files(write(tmp_path, [second, ("db3", "id 61", "id 7")])) == {str(file): sound}


@pytest.mark.parametrize("seed", range(20))
def test_comments_white_space_and_the_order_of_instances_change_nothing(seed):
    def values(text):
        return {
            instance.name: (instance.addresses, instance.priority, instance.authentication, tracked(instance))
            for instance in keepalived_in(Source("keepalived.conf", text)).instances
        }

    def tracked(instance):
        return [(line.script.command.text, line.is_defined_late) for line in instance.tracked_scripts]

    blocks = [
        SECOND,
        f"vrrp_instance a {{\n{LOGIN}\n priority 7\n track_script {{\n haproxy_alive\n }}\n}}\n",
    ]
    choose = random.Random(seed)
    lines = (
        (SCRIPT + "".join(choose.sample(blocks, 2))).replace(" {", choose.choice(["{", "\n{"])).split("\n")
    )
    indents, ends = (
        ["", "\t", "   "],
        ["", " ", "\r", "# priority 9 }", " ! {", "\n\n", "\n# vrrp_instance b {"],
    )
    noisy = "\n".join(choose.choice(indents) + line + choose.choice(ends) for line in lines)
    assert values(noisy) == values(SCRIPT + "".join(blocks)) != {}
