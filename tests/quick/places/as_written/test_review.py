"""The review names each mistake on its line, corrects those that it can, and finds no error in sound files."""

from __future__ import annotations

import difflib
import re
from pathlib import Path

import pytest
from checkout import CHECKOUT
from sound_clusters import HAPROXY, PATRONI, SECRET, write_cluster

from outlast._internal.places.as_written.reading.reader import describe
from outlast._internal.places.as_written.remedies.fixes import changes_of
from outlast._internal.results.history.review import ReviewItem
from outlast._internal.review.files import corrected_files, review_files
from outlast.sdk import ClusterSpec, ConfigError

FSYNC, TTL = 'fsync: "on"', "ttl: 30"

# Files, a pattern and its replacement; then the rule, its line, and "fixed" for an error that has a correction.
MISTAKES = {
    "patroni": [
        ("db2*", "/srv/data", "/srv/date", "host-differs", 19, "warning"),
    ],
    "repmgr": [],
    "pgpool": [],
    "by host": [],
}


def write(
    directory: Path, cluster: str, files: str = "*.none", pattern: str = "", new: str = ""
) -> list[str]:
    write_cluster(directory, cluster)
    for path in directory.glob(files):
        path.write_text(re.sub(pattern, new, path.read_text()))
    return [str(directory)]


def errors(paths: list[str]) -> list[ReviewItem]:
    return [one for one in review_files(paths) if one.severity == "error"]


@pytest.mark.parametrize(
    ("cluster", "case"),
    [pytest.param(name, case, id=case[3]) for name, cases in MISTAKES.items() for case in cases],
)
def test_a_mistake_is_named_on_its_line(tmp_path: Path, cluster: str, case: tuple) -> None:
    *change, rule, line, outcome = case
    items = review_files(paths := write(tmp_path, cluster, *change))
    severity = outcome.replace("fixed", "error")
    assert (rule, line, severity) in [(one.rule, one.line, one.severity) for one in items]
    assert items[0].severity == severity
    assert SECRET not in repr(items)
    corrected = corrected_files(paths)
    assert bool(corrected) == (outcome == "fixed")
    for file, content in corrected.items():
        Path(file).write_bytes(content)
    assert bool(errors(paths)) == (outcome == "error")


@pytest.mark.parametrize("cluster", MISTAKES)
def test_sound_files_have_no_error(tmp_path: Path, cluster: str) -> None:
    assert errors(write(tmp_path, cluster)) == []


@pytest.mark.parametrize("directory", ["benchmarks/sound_cluster", "examples/imports"])
def test_shipped_files_have_no_error(directory: str) -> None:
    assert errors([str(CHECKOUT / directory)]) == []


@pytest.mark.parametrize(
    "change",
    [
        ("db*", "10.0.0.1/32", "db1.example.org"),
        ("db*", "replication copier", "replication +standbys"),
        ("db*", r"listen: (.?)10.0.0.", r"listen: \g<1>172.16.0."),
        ("db*", "  data_dir", "  wal_g: {command: restore}\n  data_dir"),
        ("etcd*", "\\Z", "ETCD_HEARTBEAT_INTERVAL=500\nETCD_ELECTION_TIMEOUT=$T\n"),
    ],
)
def test_what_may_be_right_is_not_an_error(tmp_path: Path, change: tuple[str, str, str]) -> None:
    paths = write(tmp_path, "patroni", *change)
    for path in tmp_path.glob("db*"):
        path.write_text(path.read_text().replace("10.0.0.0/24", "all"))
    assert errors(paths) == []


def test_the_labs_copies_of_a_file_are_not_reviewed(tmp_path: Path) -> None:
    write(tmp_path, "patroni", "db1*", "false", "true")
    items = review_files([file := str(tmp_path / "db1.yml")])
    assert [(one.file, one.severity) for one in items if not one.is_trade_off] == [(file, "warning")]


def test_live_settings_replace_the_bootstrap_section(tmp_path: Path) -> None:
    paths = write(tmp_path, "patroni", "db*", FSYNC, "fsync: off")
    (tmp_path / "live.yml").write_text("ttl: 30\nloop_wait: 10\npause: true\n")
    assert [(Path(one.file).name, one.line) for one in errors(paths)] == [("live.yml", 3)]


@pytest.mark.parametrize(
    "change", [("db*", "  use_pg", "use_pg"), ("db*", ".*1/32.*\n", ""), ("ha*", ".*db[23].*\n", "")]
)
def test_a_correction_keeps_all_other_bytes(tmp_path: Path, change: tuple[str, str, str]) -> None:
    start = b"\xef\xbb\xbf" if change[0] == "db*" else b"# caf\xe9\r\n"  # what each program takes

    def as_on_windows() -> dict[str, bytes]:
        return {
            str(path): start + path.read_bytes().replace(b"\n", b"\r\n") for path in tmp_path.glob(change[0])
        }

    paths, sound = write(tmp_path, "patroni"), as_on_windows()
    write(tmp_path, "patroni", *change)
    for file, content in as_on_windows().items():
        Path(file).write_bytes(content)
    assert corrected_files(paths) == sound


def test_a_patch_is_applied_before_the_review(tmp_path: Path) -> None:
    paths = write(tmp_path, "patroni")
    texts = (one.splitlines(keepends=True) for one in (HAPROXY, HAPROXY.replace("tcp", "http")))
    patch = {str(tmp_path / "haproxy.cfg"): "".join(difflib.unified_diff(*texts))}
    assert review_files(paths, patch)[0].rule == "haproxy-mode"


def test_a_file_without_a_cluster_is_still_reviewed(tmp_path: Path) -> None:
    (tmp_path / "postgresql.conf").write_text("fsync = off\n")
    items = review_files([str(tmp_path)])
    assert [(item.rule, item.cluster) for item in items] == [("fsync", ""), ("no-manager", "")]


def test_a_missing_file_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="no such file"):
        review_files([str(tmp_path / "absent.yml")])


def test_a_shared_error_is_corrected_on_a_node_that_has_another_too(tmp_path: Path) -> None:
    paths, last = write(tmp_path, "patroni", "db*", FSYNC, 'fsync: "off"'), tmp_path / "db3.yml"
    last.write_text(last.read_text().replace("watchdog", "watchog"))
    assert corrected_files(paths)[str(last)].decode() == PATRONI.replace("@", "3")


def test_a_warning_is_corrected_only_on_request(tmp_path: Path) -> None:
    paths = write(tmp_path, "patroni", "db*", FSYNC, "unix_socket_directories: '.'")
    assert corrected_files(paths) == {}
    corrected = corrected_files(paths, also=["socket-in-data-directory"])
    assert [b"/var/run/postgresql" in one for one in corrected.values()] == [True] * 3


def test_hosts_with_another_manager_do_not_look_sound(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text("192.0.2.1 db1\n")
    (tmp_path / "db1/etc").mkdir(parents=True)
    (tmp_path / "db1/etc/efm.properties").write_text("auto.failover=true\n")
    assert [(one.rule, one.severity) for one in review_files([str(tmp_path)])] == [("no-manager", "warning")]


def test_a_watchdog_is_never_turned_on_by_a_reload(tmp_path: Path) -> None:
    paths = write(tmp_path, "patroni", "db*", "required", "automatic")
    advice = {one.correction for one in review_files(paths) if one.rule == "patroni-watchdog"}
    assert advice and not any("patronictl reload" in one for one in advice)


def test_a_corrected_dynamic_setting_comes_with_its_command(tmp_path: Path) -> None:
    paths = write(tmp_path, "patroni", "db*", FSYNC, "synchronous_commit: local")
    first, *_ = changes_of(ClusterSpec(**describe(paths)), {"review": "corrected"})
    assert "patronictl edit-config -p" in first.steps[0] and "synchronous_commit=" in first.steps[0]
