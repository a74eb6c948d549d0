"""A timeline is checked before its load has started."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.errors import UnsuitableError
from outlast._internal.drill.run.timeline_fit import check_timeline_fits
from outlast._internal.lab.clusters.capability_stub import unstarted


def test_a_fault_may_name_the_clients_before_their_host_exists(tmp_path: Path) -> None:
    def check(peers: str) -> None:
        file = tmp_path / "drill.yaml"
        step = f"{{at: 1s, fault: net_blackhole, on: primary, params: {{peers: {peers}}}}}"
        file.write_text(f"workload: {{append: {{}}}}\ntimeline: [{step}]\nduration: 5s\n")
        check_timeline_fits(load_drill(str(file)), unstarted(load_cluster("patroni", []), "other"), None)

    check("clients")
    with pytest.raises(UnsuitableError, match="client-9"):
        check("client-9")
