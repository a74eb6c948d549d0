"""The review reads postgresql.conf and pg_hba as PostgreSQL does."""

from __future__ import annotations

import random
import re
from pathlib import Path

import pytest
from sound_clusters import SECRET, write_cluster

from outlast._internal.deployment.formats.conf import conf_values, with_assignment
from outlast._internal.deployment.formats.conf_units import as_seconds
from outlast._internal.deployment.formats.hba import embedded_rules, hba_lines, parse_rule
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.hosts import HostFile, StackHost
from outlast._internal.deployment.model import admission
from outlast._internal.deployment.model.addresses import AddressBook
from outlast._internal.deployment.model.admission import refusal
from outlast._internal.deployment.model.conf_files import read_settings
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.deployment.model.servers import read_hba
from outlast._internal.review.files import corrected_files, review_files

FSYNC = 'fsync: "on"'
CLIENTS = "    - host all all"
COPIER = ("replication", "copier")


def write(directory: Path, cluster: str, *changes: tuple[str, str, str]) -> list[str]:
    write_cluster(directory, cluster)
    for files, pattern, new in changes:
        for path in directory.glob(files):
            path.write_text(re.sub(pattern, new, path.read_text()))
    return [str(directory)]


def findings(paths: list[str], rule: str) -> set[tuple[int | None, str]]:
    return {(item.line, item.severity) for item in review_files(paths) if item.rule == rule}


def errors(paths: list[str]) -> list[str]:
    return [item.rule for item in review_files(paths) if item.severity == "error"]


def host_with(texts: dict[str, str]) -> StackHost:
    return StackHost("db1", [], files={path: HostFile(text.encode(), path) for path, text in texts.items()})


def corrected_hba(text: str, login: tuple[str, str] = COPIER, client: str = "10.0.0.3") -> str | None:
    """Return a pg_hba.conf that admits a client, or None if it may do so already."""
    lines = read_hba(host_with({"/pg_hba.conf": text}), "/pg_hba.conf")
    parameters = FileSettings(FileSetting("postgresql", ""))
    node = DatabaseNode(name="db1", host="10.0.0.1", port=5432, parameters=parameters, hba=lines, logins={})
    found = refusal(node, login, client, AddressBook({}, {}), ["10.0.0.1", "10.0.0.3"])
    return found and found[1](text)


@pytest.mark.parametrize("seed", range(10))
def test_comments_spacing_case_and_order_change_no_parameter(seed: int) -> None:
    choose = random.Random(seed)
    values = {"fsync": "off", "port": "5433", "archive_command": "test ! -f '#%f'", "work_mem": "4MB"}
    lines = []
    for name, value in choose.sample(sorted(values.items()), len(values)):
        quoted = "'" + value.replace("'", choose.choice(["''", "\\'"])) + "'"
        written = choose.choice([value, quoted]) if value.isalnum() else quoted
        start = choose.choice(["", " \t"]) + choose.choice([name, name.upper()])
        lines.append(
            start + choose.choice(["=", " = ", "\t"]) + written + choose.choice(["", "\r", " # it's on"])
        )
        lines.append(choose.choice(["", f"#{name} = 1", "  # include 'other.conf'"]))
    assert conf_values("/conf", [], lambda _: "\n".join(lines)) == values


@pytest.mark.parametrize("seed", range(10))
def test_comments_spacing_quotes_and_netmasks_change_no_rule(seed: int) -> None:
    choose = random.Random(seed)
    network = choose.choice(["10.0.0.0/24", '"10.0.0.0/24"', "10.0.0.0 255.255.255.0"])
    fields = ["hostssl", choose.choice(["a,b", 'a, "b"']), "app", network, "cert", 'map="x"']
    line = "".join(field + choose.choice([" ", "\t ", " \\\n  "]) for field in fields)
    ((number, found),) = hba_lines(f"# host all all all trust\n\n{line}# host all all all reject\r\n")
    assert (number, str(parse_rule(found))) == (3, "hostssl a,b app 10.0.0.0/24 cert map=x")


def test_equal_durations_are_equal() -> None:
    assert {
        as_seconds(value, "ms") for value in (120000, "120000", "120s", "2 min", "0x1D4C0", "1.2e5ms")
    } == {120}


@pytest.mark.parametrize(
    ("text", "edited"),
    [
        ("port = 1\nPORT 2  # kept\n", "port = 1\nPORT 7  # kept\n"),
        (
            "#port = 1  # a long\n\t# comment\nssl = on\n",
            "#port = 1  # a long\n\t# comment\nport = 7\nssl = on\n",
        ),
        ("ssl=on", "ssl=on\nport=7"),
        ("", "port = 7\n"),
    ],
)
def test_an_edit_changes_the_deciding_line_or_adds_one(text: str, edited: str) -> None:
    assert with_assignment(text, "port", 7) == edited


def test_settings_come_from_includes_and_a_loop_ends() -> None:
    texts = {"/a/main": "port = 1\ninclude_dir 'd'\n", "/a/d/x.conf": "\nport = 2\ninclude '../main'\n"}
    port = read_settings(host_with(texts), "postgresql", "/a/main")["port"]
    assert (port.file, port.line, port.value, port.is_certain) == ("/a/d/x.conf", 2, "2", True)


def test_a_missing_include_makes_the_earlier_settings_uncertain() -> None:
    settings = read_settings(host_with({"/main": "a = 1\ninclude 'absent'\nb = 2\n"}), "postgresql", "/main")
    assert [settings[name].is_certain for name in "abc"] == [False, True, False]


def test_included_rules_are_read_in_their_place() -> None:
    texts = {
        "/hba": "include_dir d\nlocal all all peer\ninclude absent\n",
        "/d/1.conf": "host all all all md5",
    }
    lines = [(at.file, at.line, at.is_certain) for at in read_hba(host_with(texts), "/hba")]
    assert lines == [("/hba", 1, True), ("/d/1.conf", 1, True), ("/hba", 2, True), ("/hba", 3, False)]


def test_rules_are_found_in_lists_and_scripts() -> None:
    code = """pg_hba: [host a all all md5, "host b all all md5"]\necho 'host c all all md5' >> f\npsql --host d e f g"""
    assert [rule.databases for rule in embedded_rules(code)] == [["a"], ["b"], ["c"]]


@pytest.mark.parametrize(
    ("neighbour", "added"),
    [
        ("hostssl replication copier 10.0.0.1/32 cert", "hostssl replication copier 10.0.0.3/32 cert"),
        (
            "hostssl replication all 10.0.0.1 255.255.255.255 md5 clientcert=verify-full",
            "hostssl replication copier 10.0.0.3/32 md5 clientcert=verify-full",
        ),
        ("hostgssenc replication copier 10.0.0.1/32 gss", "hostgssenc replication copier 10.0.0.3/32 gss"),
        ("hostssl replication copier 10.0.0.1/32 trust", "hostssl replication copier 10.0.0.3/32 md5"),
        ("hostssl all all all cert map=apps", "hostssl replication copier 10.0.0.3/32 cert map=apps"),
        (
            f"hostssl all all all ldap ldapbasedn=x ldapbindpasswd={SECRET}",
            "hostssl replication copier 10.0.0.3/32 md5",
        ),
    ],
)
def test_an_added_rule_is_like_its_neighbour_but_never_trusts(neighbour: str, added: str) -> None:
    before = "hostnossl replication all 10.1.0.0/16 reject\nhost replication copier 127.0.0.1/32 md5\n"
    assert corrected_hba(f"{before}{neighbour}\n") == f"{before}{added}\n{neighbour}\n"


def test_an_added_rule_precedes_only_the_rejection_that_would_hide_it() -> None:
    plain, rest = "hostnossl replication all all reject\n", "hostssl replication copier 10.0.0.1/32 cert\n"
    added, hiding = (
        "hostssl replication copier 10.0.0.3/32 cert\n",
        "hostssl replication all 10.0.0.2/31 reject\n",
    )
    assert corrected_hba(plain + hiding + rest) == plain + added + hiding + rest


@pytest.mark.parametrize(
    ("rule", "is_refused"),
    [
        ("host replication /^cop 10.0.0.0/24 md5", False),
        ("host replication /^app 10.0.0.0/24 md5", True),
        ("host replication /^(a*)*b 10.0.0.0/24 md5", False),
        ('host "replication" copier 10.0.0.0/24 md5', True),
        ("host sameuser,all copier 10.0.0.0/24 md5", True),
        ("host replication +standbys 10.0.0.0/24 md5", False),
        ("host @databases copier 10.0.0.0/24 md5", False),
        ("host replication copier \\\n  10.0.0.0 255.255.255.254 md5", True),
        ("host replication copier samenet md5", False),
        ("host replication copier ${SUBNET} md5", False),
        ("host replication copier 10.1.0.0/16 @authmethod@", False),
        ("include more.conf", False),
    ],
)
def test_a_login_is_refused_only_if_no_rule_can_admit_it(rule: str, is_refused: bool) -> None:
    assert (corrected_hba(f"{rule}\nhost all all all md5\n") is not None) == is_refused


@pytest.mark.parametrize(
    ("programs", "severities"),
    [("postgresql/16", ["error"]), ("postgresql/13", []), ("postgresql", ["warning"])],
)
def test_clientcert_1_is_refused_from_version_14(
    tmp_path: Path, programs: str, severities: list[str]
) -> None:
    rule = ("db*", CLIENTS, f"    - hostssl all reports 10.1.0.0/16 md5 clientcert=1\n{CLIENTS}")
    paths = write(tmp_path, "patroni", rule, ("db*", "postgresql/16", programs))
    assert findings(paths, "hba-syntax") == {(27, severity) for severity in severities}


def test_a_password_in_a_broken_rule_is_not_reported(tmp_path: Path) -> None:
    rule = f"host all all all ldap ldapbasedn=x ldapbindpasswd=my {SECRET}\n"
    items = review_files(write(tmp_path, "repmgr", ("pg_hba.conf", r"\Z", rule)))
    assert (items[0].rule, SECRET in repr(items)) == ("hba-syntax", False)


def test_each_rule_of_a_long_list_is_parsed_once(tmp_path: Path) -> None:
    rules = "".join(f"    - host db{n} user{n} 10.1.{n % 250}.0/24 md5\n" for n in range(500))
    paths = write(tmp_path, "patroni", ("db*", CLIENTS, rules + CLIENTS))
    admission._meanings.cache_clear()
    assert errors(paths) == []
    assert admission._meanings.cache_info().misses == 503


@pytest.mark.parametrize(
    ("cluster", "change", "rule", "line"),
    [
        ("patroni", ("db*", FSYNC, "fsync: off"), "fsync", 14),
        ("patroni", ("db2*", "  data_dir", "  parameters: {fsync: no}\n  data_dir"), "fsync", 19),
        ("patroni", ("db*", FSYNC, "synchronous_commit: local"), "commit-skips-standby", 14),
        ("patroni", ("db*", ".*1/32.*\n", ""), "hba-replication", 25),
        (
            "patroni",
            ("db*", "pg_hba:", "pg_hba:\n    - host replication all all reject"),
            "hba-replication",
            25,
        ),
        ("patroni", ("db*", "host all(.*)", r"hostssl all\1 clientcert=1"), "hba-syntax", 27),
        ("repmgr", ("post*", r"\*", "localhost"), "listen-address", 1),
        ("repmgr", ("post*", "wal_level.*", "fsync FAL"), "fsync", 2),
        ("repmgr", ("pg_hba*", "host all", "Host all"), "hba-syntax", 2),
        ("repmgr", ("pg_hba*", "host all(.*)md5", r"hostssl all\1cert clientcert=1"), "hba-syntax", 2),
        ("pgpool", ("post*", "replica", "minimal"), "wal-level", 2),
    ],
)
def test_a_mistake_is_named_on_its_line_and_corrected(
    tmp_path: Path, cluster: str, change: tuple[str, str, str], rule: str, line: int
) -> None:
    version = ("postgresql.conf", r"\Z", "data_directory = '/var/lib/postgresql/16/main'\n")
    paths = write(tmp_path, cluster, change, version)
    assert findings(paths, rule) == {(line, "error")}
    for file, content in corrected_files(paths).items():
        Path(file).write_bytes(content)
    assert errors(paths) == []


@pytest.mark.parametrize(
    ("lines", "rule", "severity"),
    [
        ("listen_addresses = *", "syntax", "error"),
        ("synchronous_standby_names = 'db-1,db-2'", "invalid-parameter", "error"),
        ("checkpoint_timeout = 5s", "invalid-parameter", "error"),
        ("wal_keep_segments = 8\ndata_directory = '/var/lib/pgsql/16/data'", "unknown-parameter", "error"),
        ("vendor_feature = on", "unknown-parameter", "warning"),
        ("wal_level = minimal\ninclude 'absent.conf'", "wal-level", "warning"),
        ("wal_sender_timeout = 120000ms", "sender-timeout", "warning"),
        ("synchronous_standby_names = 'db2'", "no-spare-sync-standby", "warning"),
    ],
)
def test_a_parameter_is_an_error_only_if_it_is_certain(
    tmp_path: Path, lines: str, rule: str, severity: str
) -> None:
    assert findings(write(tmp_path, "repmgr", ("post*", "wal_level.*", lines)), rule) == {(2, severity)}


@pytest.mark.parametrize(
    ("setting", "rule", "found"),
    [
        ("archive_mode: on", "archive-missing", (13, "warning")),
        ("work_mem: 1gb", "invalid-parameter", (14, "warning")),
        ("archive_command: true\n        archive_mode: on", "archive-fails", (14, "error")),
    ],
)
def test_patronis_parameters_are_reviewed(
    tmp_path: Path, setting: str, rule: str, found: tuple[int, str]
) -> None:
    assert findings(write(tmp_path, "patroni", ("db*", FSYNC, setting)), rule) == {found}


def test_live_settings_are_reviewed_without_a_nodes_file(tmp_path: Path) -> None:
    (tmp_path / "live.yml").write_text("ttl: 30\nloop_wait: 10\npostgresql:\n  parameters:\n    fsync: off\n")
    assert findings([str(tmp_path)], "fsync") == {(5, "error")}


def test_nothing_is_missing_from_a_fragment(tmp_path: Path) -> None:
    (tmp_path / "postgresql.conf").write_text("archive_mode = on\nfull_page_writes = off\n")
    items = review_files([str(tmp_path)])
    assert [(item.rule, item.severity) for item in items if item.line] == [("full-page-writes", "warning")]


def test_a_file_that_no_host_uses_is_only_warned_about(tmp_path: Path) -> None:
    paths = write(tmp_path, "patroni")
    (tmp_path / "tuning.conf").write_text("shared_buffers = 1GB\nfsync = off\n")
    assert findings(paths, "fsync") == {(2, "warning")}


def test_a_server_that_only_haproxy_names_must_be_admitted_too(tmp_path: Path) -> None:
    fourth = ("haproxy.cfg", r"\Z", "  server db4 10.0.0.4:5432 check port 8008\n")
    assert findings(write(tmp_path, "patroni", fourth), "hba-replication") == {(25, "warning")}


def test_a_value_that_only_a_later_node_would_bootstrap_with_is_uncertain(tmp_path: Path) -> None:
    assert findings(write(tmp_path, "patroni", ("db3*", FSYNC, "fsync: off")), "fsync") == {(14, "warning")}
