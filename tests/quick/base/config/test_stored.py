"""Clusters that Outlast stored are read back unchanged, without being validated again."""

import json

import pytest

from outlast._internal.base.config import load_cluster, preset_names, read_stored_cluster, stored, to_document
from outlast._internal.base.errors import ConfigError


@pytest.mark.parametrize("preset", preset_names())
def test_a_cluster_is_read_back_equal_and_not_validated_again(preset, tmp_path, monkeypatch):
    spec = load_cluster(preset, ["postgresql.pg_hba=[host all all all reject]"])
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps(to_document(spec)))
    monkeypatch.setattr(stored, "validate", lambda *_: pytest.fail("validated again"))
    assert read_stored_cluster(file) == spec
    assert repr(read_stored_cluster(file)) == repr(spec)


def test_a_file_of_another_version_is_validated(tmp_path):
    file = tmp_path / "cluster.json"
    document = to_document(load_cluster("six-node"))
    del document["ports_if_free"]
    file.write_text(json.dumps(document))
    assert read_stored_cluster(file).nodes[0].port == 5432
    file.write_text(json.dumps({**document, "nodes": -1}))
    with pytest.raises(ConfigError, match="nodes"):
        read_stored_cluster(file)
