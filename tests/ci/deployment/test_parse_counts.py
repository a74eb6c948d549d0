"""A command parses each distinct file once, however many of its parts ask about that file."""

import inspect
import sys
import threading
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml
from program import outlast_in_process
from ruamel.yaml import YAML
from sound_clusters import write_cluster

from outlast._internal.deployment.formats import (
    conf,
    consul,
    hba,
    keepalived,
    options,
    pgbouncer,
    units,
    zookeeper,
)
from outlast._internal.deployment.formats.haproxy import parser as haproxy

PARSERS = {
    yaml.parse: ("yaml", "stream"),
    yaml.load: ("yaml", "stream"),
    YAML.parse: ("yaml", "stream"),
    conf._scanned: ("conf", "text"),
    consul.read_entries: ("consul", "text"),
    haproxy._HaproxyParser.read: ("haproxy", "source"),
    hba.hba_lines: ("hba", "text"),
    keepalived._code_lines: ("keepalived", "text"),
    options.statements_in: ("options", "text"),
    pgbouncer._entries: ("pgbouncer", "content"),
    units._assignments: ("unit", "text"),
    units._variables_in: ("environment", "written"),
    zookeeper._properties: ("zookeeper", "source"),
}
"""The functions that work through a file's text, each with its format and the argument that has the text."""
FORMATS = {
    "by host": {"yaml", "haproxy", "keepalived", "pgbouncer", "unit", "environment"},
    "patroni": {"yaml", "haproxy", "options"},
    "compose": {"yaml", "haproxy", "pgbouncer"},
    "repmgr": {"conf", "hba"},
    "pgpool": {"conf", "hba"},
}


@contextmanager
def counted_parses(directory):
    """Count the calls that get past the caches, by format and text. A comment makes each file new to this process."""
    for path in filter(Path.is_file, directory.rglob("*")):
        path.write_text(f"{path.read_text()}# {path}\n")
    watched = {inspect.unwrap(function).__code__: entry for function, entry in PARSERS.items()}
    counts, frames = Counter(), set()

    def on_call(frame, *_):
        if frame.f_code in watched and frame not in frames:  # A generator's frame is entered many times.
            frames.add(frame)
            kind, argument = watched[frame.f_code]
            text = str(getattr(frame.f_locals[argument], "text", frame.f_locals[argument]))
            if f"# {directory}" in text:
                counts[kind, text.strip()] += 1

    usual = sys.gettrace()
    sys.settrace(on_call)
    threading.settrace(on_call)
    try:
        yield counts
    finally:
        sys.settrace(usual)
        threading.settrace(usual)


def repeated(counts):
    return [(kind, text[-30:], count) for (kind, text), count in counts.items() if count > 1]


@pytest.mark.parametrize("cluster", FORMATS)
def test_a_review_and_a_dry_run_parse_each_file_once(tmp_path, monkeypatch, cluster):
    write_cluster(tmp_path, cluster)
    monkeypatch.chdir(tmp_path)
    with counted_parses(tmp_path) as counts:
        for mode in ("--review-only", "--dry-run"):
            done = outlast_in_process("assess", ".", mode)
            assert done.code == 0, done.err
    assert repeated(counts) == []
    assert {kind for kind, _ in counts} >= FORMATS[cluster]


def test_the_files_of_other_stores_and_of_operators_are_parsed_once_in_a_review(tmp_path):
    write_cluster(tmp_path, "zalando")
    (tmp_path / "zoo.cfg").write_text("tickTime=2000\nclientPort=2181\n")
    (tmp_path / "consul.hcl").write_text("server = true\nbootstrap_expect = 3\n")
    with counted_parses(tmp_path) as counts:
        outlast_in_process("assess", *map(str, tmp_path.iterdir()), "--review-only")
    assert repeated(counts) == []
    assert {kind for kind, _ in counts} >= {"zookeeper", "consul", "yaml"}
