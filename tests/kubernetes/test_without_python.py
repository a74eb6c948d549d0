"""A database image without Python: the relay and the ephemeral containers run another image."""

from __future__ import annotations

from pathlib import Path

import pytest
from kubernetes.database import Database
from program import outlast

from kubernetes import images, traces

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


def test_faults_take_effect_from_the_relays_image(
    database: Database, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    database.set_image(images.PATRONI_WITHOUT_PYTHON)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(database.api.admin))
    allowed = "faults=net_partition,process_pause"
    done = outlast("attach", database.url, "--relay-image", images.TOOLS, "--allow", allowed)
    assert done.code == 0, done.err
    for fault in (["net_partition"], ["process_pause", "--set", "process=postgres"]):
        done = outlast("inject", *fault, "--on", "one-standby", "--for", "1s", "--lab", database.name)
        assert done.code == 0 and "took effect" in done.out, done
    added = [one for pod in database.pods().values() for one in pod["spec"].get("ephemeralContainers", ())]
    assert {one["image"] for one in added} == {images.TOOLS}
    assert traces.in_pods(database) == []
