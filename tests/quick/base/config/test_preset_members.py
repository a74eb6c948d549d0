"""A preset's ports and zones follow the number of members."""

from pathlib import Path

import pytest

from outlast._internal.base.config import load_cluster, preset_names
from outlast._internal.base.errors import ConfigError


@pytest.mark.parametrize("preset", preset_names())
@pytest.mark.parametrize("count", [2, 3, 5])
def test_a_preset_takes_another_number_of_nodes(preset: str, count: int) -> None:
    spec = load_cluster(preset, [f"nodes={count}"])
    assert len(spec.nodes) == count
    if spec.zones:
        assert {name for zone in spec.zones.values() for name in zone} == {one.name for one in spec.members()}


def test_the_remaining_members_keep_their_ports() -> None:
    assert load_cluster("six-node", ["nodes=2", "dcs=3"]).ports == {"pg-node-1": 5432, "pg-node-2": 5433}


def test_new_nodes_stay_out_of_the_witness_site() -> None:
    assert load_cluster("two-sites-and-witness", ["nodes=4"]).zones == {
        "a": ("pg-node-1", "pg-node-3", "etcd-node-1"),
        "b": ("pg-node-2", "pg-node-4", "etcd-node-2"),
        "witness": ("etcd-node-3",),
    }


def test_an_empty_zone_is_removed_with_its_links() -> None:
    spec = load_cluster("three-zones", ["nodes=2", "dcs=1"])
    assert (list(spec.zones), list(spec.links)) == (["a", "b"], ["a-b"])


@pytest.mark.parametrize(
    ("preset", "setting"), [("six-node", "ports.pg-node-3=6000"), ("three-zones", "zones.c=[pg-node-3]")]
)
def test_a_missing_member_that_the_user_names_is_an_error(preset: str, setting: str) -> None:
    with pytest.raises(ConfigError, match="'pg-node-3'"):
        load_cluster(preset, ["nodes=2", setting])


def test_the_ports_of_a_cluster_file_are_never_dropped(tmp_path: Path) -> None:
    (tmp_path / "c.yaml").write_text("ports: {pg-node-3: 6000}")
    with pytest.raises(ConfigError, match="'pg-node-3'"):
        load_cluster(tmp_path / "c.yaml", ["nodes=2"])
