"""A system of another package supplies its own log rules, versions and checks, and may do without all of them."""

from __future__ import annotations

import copy
import importlib
import sys
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.former_name import own_versions
from outlast._internal.compat.compose_export import compose_project
from outlast._internal.drill.run.cause_rules import _files_of, rules_of
from outlast._internal.drill.run.differences import rendered_cluster
from outlast._internal.lab.clusters import machine_checks
from outlast._internal.lab.clusters.cluster_checks import examinations
from outlast._internal.lab.clusters.diagnosis import CheckState
from outlast._internal.lab.clusters.exports import config_files
from outlast._internal.lab.clusters.versions import versions
from outlast._internal.lab.interfaces.registry import SYSTEMS
from outlast._internal.monitoring.exporter.probes import SystemProbes, probes_of
from outlast._internal.monitoring.jobs import jobs

SOURCE = """
from outlast._internal.lab.interfaces.members import MemberCluster, MemberSystem

class Store(MemberSystem):
    name = "store"
    cluster_type = MemberCluster
"""
RULES = """
rules:
  - id: out-of-memory
    explains: [outage]
    cause: The store ran out of memory.
    remedy: Give it more.
    when: [{log: store, match: OOM}]
"""


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """A system that defines nothing optional. Its module is in tmp_path."""
    (tmp_path / "outside_store.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    SYSTEMS["store"] = importlib.import_module("outside_store").Store()
    yield SYSTEMS["store"]
    del SYSTEMS["store"], sys.modules["outside_store"]
    rules_of.cache_clear()
    _files_of.cache_clear()


@pytest.fixture
def spec(store: Any) -> ClusterSpec:
    made = copy.copy(load_cluster("raftlog"))
    object.__setattr__(made, "system", store.name)
    return made


async def test_a_minimal_system_has_no_rules_settings_versions_or_probes(spec: ClusterSpec) -> None:
    assert rules_of("store") == ()
    assert rendered_cluster(spec, ()) == []
    assert await versions(SimpleNamespace(spec=spec)) == own_versions()  # type: ignore[arg-type]
    assert jobs(spec) == []
    assert probes_of("store") == SystemProbes()


def test_the_doctor_claims_nothing_about_its_data(spec: ClusterSpec) -> None:
    assert "nodes run" in examinations(spec)
    assert not {"same data", "archive"} & set(examinations(spec))


def test_its_exports_are_refused(spec: ClusterSpec) -> None:
    with pytest.raises(UnavailableError, match="store has no configuration files to export"):
        config_files(spec)
    with pytest.raises(UnavailableError, match=r"cannot export store .*: patroni, "):
        compose_project(spec)


def test_its_own_files_are_exported(spec: ClusterSpec, store: Any) -> None:
    store.config_files = lambda spec: {"store.conf": spec.name}
    assert config_files(spec) == {"store.conf": spec.name}


@pytest.mark.usefixtures("store")
def test_its_log_rules_are_beside_its_class(tmp_path: Path) -> None:
    (tmp_path / "causes.yaml").write_text(RULES)
    assert [rule.id for rule in rules_of("store")] == ["out-of-memory"]


@pytest.mark.usefixtures("store")
@pytest.mark.parametrize("text", ["rules: [", "- 1", "rules: [{id: x}]", RULES.replace("OOM", "'('")])
def test_broken_log_rules_are_skipped_with_a_warning(
    text: str, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "causes.yaml").write_text(text)
    assert rules_of("store") == ()
    assert f"skipping invalid log rules: {tmp_path / 'causes.yaml'}" in caplog.text


def test_a_machine_check_that_fails_is_reported_and_the_others_run_once(store: Any) -> None:
    store.machine_checks = (lambda: 1 / 0,)
    found = machine_checks._systems()
    assert [one.check for one in found if one.check != "postgresql"][:2] == ["etcd", "patroni"]
    assert len(set(found)) == len(found)
    assert (found[-1].check, found[-1].state) == ("system store", CheckState.UNSEEN)
