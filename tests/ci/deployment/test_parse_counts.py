"""A review parses each distinct file once, however many of its parts ask about that file."""

import pytest
from parse_counts import FORMATS, counted_parses, repeated
from program import outlast_in_process
from sound_clusters import write_cluster


@pytest.mark.parametrize("cluster", FORMATS)
def test_each_file_is_parsed_once(tmp_path, monkeypatch, cluster):
    write_cluster(tmp_path, cluster)
    monkeypatch.chdir(tmp_path)
    with counted_parses(tmp_path) as counts:
        done = outlast_in_process("assess", ".", "--review-only")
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
