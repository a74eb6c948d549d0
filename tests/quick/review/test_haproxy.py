"""The review and the limits read HAProxy's files as HAProxy does, and only for this cluster."""

import re
from pathlib import Path

import pytest
from sound_clusters import HAPROXY, write_cluster

from outlast._internal.places.as_written.reading.effective import effective_spec
from outlast._internal.places.as_written.reading.reader import describe
from outlast._internal.review.files import corrected_files, review_clusters, review_files
from outlast.sdk import ClusterSpec

THIRD = "  server db3 10.0.0.3:5432 check port 8008\n"
CHECK = "  option httpchk GET /primary\n  http-check expect status 200\n"
MAIN = "db1/etc/haproxy/haproxy.cfg"


def write(directory, text):
    write_cluster(directory, "patroni")
    (directory / "haproxy.cfg").write_text(text)
    return [str(directory)]


def changed(pattern, new):
    text, count = re.subn(pattern, new, HAPROXY)
    assert count
    return text


def findings(paths):
    items = [item for item in review_files(paths) if item.file.endswith(".cfg") and item.severity != "note"]
    return [(item.rule, item.line, item.severity) for item in items]


def limit_s(paths):
    return review_clusters(paths).clusters[0].outage_limit_s


def steps(*paths):
    step = (
        "  http-check connect port 8008\n  http-check send meth GET uri {}\n  http-check expect status 200\n"
    )
    return "  option httpchk\n" + "".join(map(step.format, paths))


@pytest.mark.parametrize(
    ("text", "rule", "line"),
    [
        (changed("inter 1s", "send-proxy"), "haproxy-protocol", 6),
        (changed("status 200", "rstatus ^[25]"), "haproxy-status", 5),
        (changed("200", "503"), "haproxy-status", 5),
        (changed("/primary", "/standby-leader"), "haproxy-endpoint", 4),
        (changed("/primary", "/health"), "haproxy-endpoint", 4),
        (changed("3:5432 check", "3:5432 no-check"), "haproxy-unchecked", 9),
        (changed(".*db[23].*\n", ""), "haproxy-missing-server", 1),
        (changed("3:5432", "3:5432 weight 0"), "haproxy-disabled", 9),
        (changed(" port 8008", ""), "haproxy-check-port", 7),
        (changed(CHECK, steps("/replica")), "haproxy-endpoint", 6),
        ("defaults\n  mode http\n" + changed("  mode tcp\n", ""), "haproxy-mode", 2),
        (
            HAPROXY + "frontend more\n  mode http\n  bind :5432\n  default_backend writes\n",
            "haproxy-mode",
            11,
        ),
        (HAPROXY + "frontend more\n  bind :5432\n  default-backend writes\n", "haproxy-keyword", 12),
        (HAPROXY + "# the end", "haproxy-last-line", 10),
        (
            changed(
                "  bind :5000\n", ".if feature(TFO)\n  bind :5000 tfo\n.else\n  bind :5000\n.endif\n"
            ).replace("/primary", "/replica"),
            "haproxy-endpoint",
            8,
        ),
    ],
    ids=lambda value: value if str(value).startswith("haproxy-") else "",
)
def test_an_error_is_named_on_its_line_and_corrected(tmp_path, text, rule, line):
    paths = write(tmp_path, text)
    assert findings(paths)[0] == (rule, line, "error")
    for file, content in corrected_files(paths).items():
        Path(file).write_bytes(content)
    assert [finding for finding in findings(paths) if finding[2] == "error"] == []


@pytest.mark.parametrize(
    "text",
    [
        changed("status 200", "! rstatus ^5"),
        changed("status 200", "status 200-299"),
        changed("status 200", "status 200,503\n  http-check expect string primary"),
        changed(" GET /primary", ""),
        changed("5432", "6432"),
        changed(CHECK, steps("/primary", "/health")),
        changed(CHECK, steps("/health", "/primary")),
        changed(
            "  bind :5000\n", ".if defined(A)\n  bind :5000\n.endif\n.if !defined(A)\n  bind :5000\n.endif\n"
        ),
        changed("  mode tcp\n", ".if 0\n  mode http\n.endif\n"),
        changed("port 8008", 'port "$API_PORT"'),
        changed("/primary", '"${ROLE}"'),
        "defaults\n  option httpchk\n  http-check send uri /replica\n" + HAPROXY,
        HAPROXY + "backend api\n  mode http\n  server db1 10.0.0.1:8008 check\n",
        changed("listen writes\n  mode tcp\n  bind :5000", "backend role")
        + "listen writes\n  bind :5000\n"
        + "".join(f"  server db{n} 10.0.0.{n}:5432 track role/db{n}\n" for n in "123"),
    ],
    ids=lambda _: "",
)
def test_a_valid_file_has_no_finding(tmp_path, text):
    assert findings(write(tmp_path, text)) == []


@pytest.mark.parametrize(
    ("text", "rule"),
    [
        (changed(THIRD, f".if defined(THREE_NODES)\n{THIRD}.endif\n"), "haproxy-missing-server"),
        (changed("  mode tcp\n", ".if feature(QUIC)\n  mode http\n.endif\n"), "haproxy-mode"),
        (changed(" check port 8008", ' "${CHECK[*]}"'), "haproxy-unchecked"),
        (changed("10.0.0.3", "third.example.org"), "haproxy-missing-server"),
        (changed("inter 1s", "inter 60s fastinter 1s"), "haproxy-slow-check"),
        ("future-section a\n" + HAPROXY, "syntax"),
    ],
    ids=lambda value: value if len(value) < 30 else "",
)
def test_what_may_be_right_is_only_a_warning(tmp_path, text, rule):
    assert {(name, severity) for name, _, severity in findings(write(tmp_path, text))} == {(rule, "warning")}


def test_a_line_that_haproxy_rejects_is_the_only_finding(tmp_path):
    assert findings(write(tmp_path, changed("3:5432", "3:5432 '"))) == [("syntax", 9, "error")]


def test_an_older_haproxy_accepts_a_last_line_without_a_newline(tmp_path):
    write_cluster(tmp_path, "by host")
    (tmp_path / MAIN).write_text((tmp_path / MAIN).read_text().rstrip())
    (tmp_path / "versions.txt").write_text("db1 haproxy: HA-Proxy version 2.2.9\n")
    assert [(rule, severity) for rule, _, severity in findings([str(tmp_path)])] == [
        ("haproxy-last-line", "warning")
    ]


def test_pg_hba_should_admit_a_server_that_only_haproxy_lists(tmp_path):
    paths = write(tmp_path, HAPROXY + "  server db4 10.0.0.4:5432 check port 8008\n")
    found = {(item.severity, item.summary) for item in review_files(paths) if item.rule == "hba-replication"}
    assert found == {("warning", "pg_hba does not admit replication from db4 (10.0.0.4) as copier")}


def test_the_limit_counts_the_effective_interval(tmp_path):
    usual_s = limit_s(write(tmp_path, HAPROXY))
    assert limit_s(write(tmp_path, f"# inter 30s rise 5\n{HAPROXY}")) == usual_s
    assert limit_s(write(tmp_path, changed("1s", "1m"))) == usual_s + 2 * 59


def other_cluster(subnet, port, api_port, path):
    servers = "".join(f"  server db{n} {subnet}.{n}:{port} check port {api_port}\n" for n in "1234")
    return f"listen billing_primary\n  bind :5010\n  option httpchk {path}\n  default-server inter 20s\n{servers}"


@pytest.mark.parametrize(
    "other",
    [
        other_cluster("10.0.0", 5433, 8009, "/primary"),
        other_cluster("10.0.0", 6432, 8009, "/replica"),
        other_cluster("10.0.1", 5432, 8008, "/primary"),
    ],
    ids=["other ports", "a pooler", "other hosts"],
)
def test_another_clusters_listener_changes_nothing(tmp_path, other):
    def outcome(text):
        paths = write(tmp_path, text)
        cluster = describe(paths)
        read = {key: cluster["stack"][key] for key in ("outage_s", "failback_s", "settings", "gap")}
        model = effective_spec(ClusterSpec(**cluster))
        port = cluster["stack"]["entry"].rpartition("port=")[2]
        return findings(paths), read, port, len(cluster["nodes"]), len(model.nodes)

    assert outcome(other + HAPROXY) == outcome(HAPROXY + other) == outcome(HAPROXY)
    wrong = changed("/primary", "/replica").replace("writes", "shop")
    assert findings(write(tmp_path, wrong + other)) == [("haproxy-endpoint", 4, "error")]


def write_with_directory(directory, backend):
    """Move db1's backend to a directory that its unit loads after the main file."""
    write_cluster(directory, "by host")
    main, _, listener = (
        (directory / MAIN).read_text().partition("listen primary\n    bind 192.0.2.100:5000\n")
    )
    files = {
        MAIN: f"{main}frontend clients\n    bind 192.0.2.100:5000\n    default_backend primary\n",
        "db1/etc/haproxy/parts/db.cfg": backend(f"backend primary\n{listener}"),
        "db1/etc/haproxy/parts/db.cfg.old": "not read",
        "db1/etc/systemd/system/haproxy.service": "[Service]\nRestart=always\n"
        "Environment='FILES=-f /etc/haproxy/haproxy.cfg -f /etc/haproxy/parts'\nExecStart=/usr/sbin/haproxy $FILES\n",
    }
    for name, text in files.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(text)
    return [str(directory)]


@pytest.mark.parametrize(
    ("old", "new", "errors"),
    [
        ("", "", []),
        ("GET /primary", "GET /replica", ["haproxy-endpoint"]),
        ("backend primary", "backend main", ["haproxy-no-backend"]),
        ("backend primary\n", "", ["syntax"]),
    ],
)
def test_every_file_of_the_unit_is_read(tmp_path, old, new, errors):
    paths = write_with_directory(tmp_path, lambda text: text.replace(old, new))
    assert [rule for rule, _, severity in findings(paths) if severity == "error"] == errors


def test_a_loose_directory_of_parts_belongs_to_the_main_file(tmp_path):
    paths = write(
        tmp_path, "defaults\n  mode http\nfrontend a\n  mode tcp\n  bind :5000\n  default_backend writes\n"
    )
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d/db.cfg").write_text(changed("listen writes\n.*\n.*\n", "backend writes\n"))
    assert findings(paths) == [("haproxy-mode", 2, "error")]
    assert len(describe(paths)["services"]) == 1


TRACKING = """\
defaults
  mode tcp
  timeout connect 4s
  timeout client 30m
  timeout server 30m
backend checks
  option httpchk GET /primary
  server db1 10.0.0.1:8008 check
  server db2 10.0.0.2:8008 check
  server db3 10.0.0.3:8008 check
listen primary
  bind :5000
  default-server on-marked-down shutdown-sessions
  server db1 10.0.0.1:5432 track checks/db1
  server db2 10.0.0.2:5432 track checks/db2
  server db3 10.0.0.3:5432 track checks/db3
"""


@pytest.mark.parametrize("numbers", ["1", "123"])
def test_a_listener_for_one_node_need_not_list_the_others(tmp_path, numbers):
    listeners = [
        f"listen maint_db{n}\n  bind :600{n}\n  server db{n} 10.0.0.{n}:5432 check\n" for n in numbers
    ]
    assert findings(write(tmp_path, TRACKING + "".join(listeners))) == []


def test_a_second_port_for_writes_must_list_every_node(tmp_path):
    batch = (
        "listen batch\n  bind :5002\n  option httpchk GET /primary\n  http-check expect status 200\n"
        "  server db1 10.0.0.1:5432 check port 8008 inter 1s on-marked-down shutdown-sessions\n"
    )
    found = {(rule, severity) for rule, _, severity in findings(write(tmp_path, TRACKING + batch))}
    assert found == {("haproxy-missing-server", "error")}


def test_listeners_for_one_node_do_not_hide_a_server_that_the_writes_lack(tmp_path):
    listeners = [f"listen maint_db{n}\n  bind :600{n}\n  server db{n} 10.0.0.{n}:5432 check\n" for n in "123"]
    text = TRACKING.replace("  server db3 10.0.0.3:5432 track checks/db3\n", "") + "".join(listeners)
    assert findings(write(tmp_path, text)) == [("haproxy-missing-server", 11, "error")]
