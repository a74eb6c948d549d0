"""A dry run parses each distinct file once, however many of its parts ask about that file."""

import pytest
from parse_counts import FORMATS, counted_parses, repeated
from program import outlast_in_process
from scripted_assessment import skip_the_start
from sound_clusters import write_cluster


@pytest.mark.parametrize("cluster", ["by host", "compose", "patroni", "repmgr", "pgpool"])
def test_each_file_is_parsed_once(tmp_path, monkeypatch, cluster):
    skip_the_start(monkeypatch)
    write_cluster(tmp_path, cluster)
    monkeypatch.chdir(tmp_path)
    with counted_parses(tmp_path) as counts:
        done = outlast_in_process("assess", ".", "--dry-run")
    assert done.code == 0, done.err
    assert repeated(counts) == []
    assert {kind for kind, _ in counts} >= FORMATS[cluster]
