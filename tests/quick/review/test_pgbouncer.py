"""pgbouncer.ini is read as PgBouncer reads it."""

import random

import pytest
from sound_clusters import SECRET, write_cluster

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.pgbouncer import with_general_setting, with_last_general_setting
from outlast._internal.deployment.model.pgbouncer import pgbouncer_in
from outlast._internal.review.files import corrected_files, review_files

GENERAL = "[pgbouncer]\nlisten_port = 7000\nserver_login_retry = 2\n"
DATABASES = "[databases]\nShop = host=db1 dbname='a b' connect_query='SET synchronous_commit TO ''local'''\n"


def read(text):
    return pgbouncer_in(Source("pgbouncer.ini", text))


def findings(directory, old, new, included=""):
    write_cluster(directory, "by host")
    for path in directory.glob("*/etc/pgbouncer/pgbouncer.ini"):
        path.write_text(path.read_text().replace(old, new))
        path.with_name("more.ini").write_text(included)
    items = [item for item in review_files([str(directory)]) if "/db1/etc/pgbouncer/" in item.file]
    assert SECRET not in repr(items)
    return [(item.rule, item.file.rpartition("/")[2], item.line) for item in items]


def test_a_database_has_its_options():
    database = read(DATABASES).databases["Shop"]
    assert (database.host, database.port, database.dbname, database.commit_mode) == (
        "db1",
        5432,
        "a b",
        "local",
    )


def test_an_included_file_overrides_an_earlier_line(tmp_path):
    lines = "server_login_retry = 1\n%include /etc/pgbouncer/more.ini"
    found = findings(tmp_path, "pool_mode = transaction", lines, "; slow\nserver_login_retry = 60\n")
    assert found == [("pgbouncer-retry", "more.ini", 2)]


def test_a_missing_include_may_have_the_listen_address(tmp_path):
    assert findings(tmp_path, "listen_addr", "%include absent.ini\n;listen_addr") == []


def test_a_file_that_includes_itself_is_read_to_its_end(tmp_path):
    found = findings(
        tmp_path,
        "port=5432",
        "port=5432\n%include more.ini",
        "%include more.ini\n" * 2 + "a = port=1 host=localhost",
    )
    assert found == [("syntax", "more.ini", 1), ("syntax", "more.ini", 2), ("pgbouncer-port", "more.ini", 3)]


def test_a_database_may_lead_to_haproxy(tmp_path):
    assert findings(tmp_path, "port=5432", "port=5000") == []


def test_a_wrong_port_is_reported_without_the_password(tmp_path):
    found = findings(tmp_path, "port=5432", f"port=5433 password={SECRET}")
    assert found == [("pgbouncer-port", "pgbouncer.ini", 2)]


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ("port=5432", "port=5432 password=a#b # was dbname=old", 2),
        ("192.0.2.11", "192.0.2.11  # checked", 5),
        ("userlist.txt", "userlist.txt ; generated", 10),
    ],
)
def test_a_comment_after_a_value_is_an_error_that_a_fix_removes(tmp_path, old, new, line):
    assert findings(tmp_path, old, new) == [("pgbouncer-comment", "pgbouncer.ini", line)]
    file = tmp_path / "db1/etc/pgbouncer/pgbouncer.ini"
    comment, setting = corrected_files([str(tmp_path)])[str(file)].decode().split("\n")[line - 1 : line + 1]
    assert comment[0] in ";#" and old in setting and comment not in setting


def test_a_comment_character_in_an_option_is_not_a_comment(tmp_path):
    assert findings(tmp_path, "port=5432", "port=5432 password=#a connect_query='SELECT 1 ; SELECT 2'") == []


def test_a_setting_in_capitals_is_an_error(tmp_path):
    assert findings(tmp_path, "pool_mode", "POOL_MODE") == [("syntax", "pgbouncer.ini", 11)]


def test_an_edit_changes_only_the_general_section():
    text = f"{GENERAL}[databases]\nlisten_port = host=db1\n"
    assert with_general_setting(text, "listen_port", "1") == text.replace("7000", "1")
    assert read(with_general_setting(text, "auth_user", "a")).value("auth_user") == "a"
    assert with_last_general_setting(text, "auth_user", "a").startswith(f"{GENERAL}auth_user = a\n")


@pytest.mark.parametrize("seed", range(20))
def test_comments_white_space_and_the_order_of_sections_change_nothing(seed):
    choose = random.Random(seed)
    lines = "".join(choose.sample([GENERAL, DATABASES], 2)).replace(" = ", choose.choice(["=", "\t=  "]))
    ends = ["", " ", "\r", "\n", "\n;listen_port = 1", "\n  # [users]"]
    pooler = read(
        "\n".join(choose.choice(["", "\t"]) + line + choose.choice(ends) for line in lines.split("\n"))
    )
    assert (pooler.listen_port, pooler.login_retry_s) == (7000, 2)
    assert pooler.databases["Shop"].options == read(DATABASES).databases["Shop"].options


@pytest.mark.parametrize(
    ("above", "below", "severities"),
    [
        ("# The shop\n", "", ["error"]),
        ('"old" secret\n', "", ["error"]),
        ('"old" "secret\n', "", ["error"]),
        ("", "\n# The end\n", ["warning"]),
        ('; The shop\r\n\n  "a""b" "" # unused\n"c" = "d"\n', "", []),
        ("{{ users }}\n", "", []),
    ],
)
def test_a_line_that_hides_the_users_below_it_is_an_error(tmp_path, above, below, severities):
    write_cluster(tmp_path, "by host")
    users = tmp_path / "db1/etc/pgbouncer/userlist.txt"
    users.write_text(above + users.read_text() + below)
    items = [item for item in review_files([str(tmp_path)]) if item.rule == "pgbouncer-auth-file"]
    assert [item.severity for item in items] == severities
    assert "secret" not in repr([item.summary for item in items])
