"""The local copy that ``assess`` makes of an attached pg_auto_failover or repmgr cluster."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest
from labs import lab_up

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.places.attached.attachment import write_file
from outlast._internal.places.attached.spec import AttachedNode, AttachedSpec
from outlast._internal.systems.pg_auto_failover import settings

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.mark.parametrize(("system", "sync"), [("pg_auto_failover", "on"), ("repmgr", "strict")])
def test_the_copy_has_the_managers_nodes_priorities_and_mode(
    system: str, sync: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    nodes = "nodes=[{name: a, priority: 70}, {name: b, priority: 30}]"
    spec = load_cluster(system, ["profile=fast", f"sync={sync}", nodes, "ports={}"])
    with lab_up(tmp_path, "theirs", spec) as name:
        cluster = lookup.attach(name)
        monkeypatch.setenv("PGPASSFILE", os.fspath(cluster.credentials.passfile))
        ports = {member: published.port for member, published in cluster.lab.published.items()}
        servers = tuple(AttachedNode(name=node, host="127.0.0.1", port=ports[node]) for node in "ab")
        if system == "repmgr":
            attached = AttachedSpec(name="shop", nodes=servers, user="postgres", database="repmgr")
        else:
            monitor = (
                f"host=127.0.0.1 port={ports[settings.monitor(spec).name]} user=postgres dbname={system}"
            )
            attached = AttachedSpec(
                name="shop", nodes=servers, user="postgres", manager=system, monitor=monitor
            )
        write_file(tmp_path / "shop.yaml", attached)
        subject = asyncio.run(read_subject([str(tmp_path / "shop.yaml")]))
    copy = subject.spec
    assert (copy.system, copy.sync) == (system, sync)
    assert [(node.name, node.priority) for node in copy.nodes] == [("a", 70), ("b", 30)]
    assert any("stored in each node's" in warning for warning in subject.warnings)
    if system == "pg_auto_failover":
        assert settings.outage_model(copy) == settings.outage_model(spec)
