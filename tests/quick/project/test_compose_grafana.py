"""The Grafana service of compose.yaml has Outlast's dashboards, a lab's Prometheus, and no account."""

from __future__ import annotations

from pathlib import Path

from ruamel.yaml import YAML

from outlast._internal.monitoring.compose_export.services import GRAFANA_IMAGE
from outlast._internal.monitoring.grafana.catalogue import json_path
from outlast._internal.monitoring.grafana.export import provisioned

ROOT = Path(__file__).parents[3]
load = YAML(typ="safe").load
SERVICES = load(ROOT / "compose.yaml")["services"]
GRAFANA = SERVICES["grafana"]


def mounted(path: Path) -> Path:
    for volume in GRAFANA["volumes"]:
        source, target, _mode = volume.split(":")
        if path.is_relative_to(target):
            return ROOT / source / path.relative_to(target)
    raise AssertionError(f"{path} is not mounted")


def test_grafana_gets_the_same_files_as_an_export() -> None:
    assert GRAFANA["image"] == GRAFANA_IMAGE
    for name, text in provisioned("/etc/grafana/dashboards", "http://lab:9090").items():
        if name.startswith("provisioning/"):
            assert load(mounted(Path("/etc/grafana", name))) == load(text)
        else:
            directory = json_path(Path(name).stem).parent.relative_to(ROOT)
            assert f"./{directory}:/etc/grafana/dashboards/" in " ".join(GRAFANA["volumes"])
    assert mounted(Path(GRAFANA["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"])).is_file()


def test_every_lab_with_prometheus_has_the_name_in_the_data_source() -> None:
    labs = [lab for lab in SERVICES.values() if "127.0.0.1:9090:9090" in lab.get("ports", ())]
    assert labs
    assert all(lab["networks"]["default"]["aliases"] == ["lab"] for lab in labs)


def test_grafana_is_optional_and_local_and_has_no_administrator() -> None:
    assert GRAFANA["profiles"]
    assert all(port.startswith("127.0.0.1:") for port in GRAFANA["ports"])
    assert GRAFANA["environment"]["GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION"] == "true"
