"""Docker Compose export of the monitoring stack: the exporter, Prometheus, Alertmanager and Grafana."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import outlast
from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.base.errors import HarnessError, UnavailableError
from outlast._internal.base.registry import built_in_plugins
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.monitoring import alertmanager, prometheus
from outlast._internal.monitoring.compose_export.parts import (
    CONFIG,
    HOME,
    Container,
    Parts,
    container,
    password_script,
    script,
)
from outlast._internal.monitoring.exporter import config
from outlast._internal.monitoring.exporter.probes import EXPORTER_PROBES
from outlast._internal.monitoring.exporter_service import ROLE, config_for
from outlast._internal.monitoring.grafana.export import DASHBOARDS_FOLDER, PROVISIONING_FOLDER, provisioned
from outlast._internal.monitoring.jobs import jobs, receiver
from outlast._internal.monitoring.services import watcher

PASSWORDS: Final = {ROLE: "MONITOR_PASSWORD"}
GRAFANA_IMAGE: Final = "grafana/grafana:11.2.0"
GRAFANA_PORT: Final = 3000
GRAFANA_PASSWORD: Final = "GRAFANA_PASSWORD"
_GRAFANA: Final = "/etc/grafana"
_FOREIGN_JOBS: Final = ("postgres",)
"""The scrape jobs that exist only in labs and are left out of the export.

The ``postgres`` job scrapes postgres_exporter, whose metrics no dashboard shows.
"""

_MODULES: Final = """
import sys, outlast._internal.monitoring.exporter.main
outlast._internal.monitoring.exporter.probes.probes_of(sys.argv[1])
print(*(module.__file__ for module in sys.modules.values() if getattr(module, "__file__", None)), sep="\\n")
"""


def parts(spec: ClusterSpec, passwords: Mapping[str, str]) -> Parts:
    """Return the containers, files and packages of the cluster's monitoring services.

    Args:
        passwords: The environment variable that holds each of the cluster's passwords, by role.
    """
    found = {kind: watcher(spec, kind) for kind in ("exporter", "prometheus", "alertmanager", "grafana")}
    containers: dict[str, Container] = {}
    files: dict[str, str] = {}
    packages: list[str] = []
    if (exporter := found["exporter"]) is not None:
        told = config_for(spec, spec.name, exporter.address, Path(HOME) / f".{PASSFILE}")
        users = (ROLE, spec.user, *told.probe_users)
        passwords = {role: name for role, name in passwords.items() if role in users}
        containers[exporter.name] = _exporter(exporter, passwords)
        files |= _exporter_files(told, passwords)
        packages += ["python3-psycopg", "python3-prometheus-client"]
    manager = found["alertmanager"]
    if (server := found["prometheus"]) is not None:
        address = f"{manager.address}:{alertmanager.PORT}" if manager is not None else None
        asked = [job for job in jobs(spec) if job.name not in _FOREIGN_JOBS]
        files["config/prometheus.yml"] = prometheus.configuration(asked, address)
        files[f"config/{prometheus.RULES_FILE}"] = prometheus.rules()
        words = ["prometheus", f"--config.file={CONFIG}/prometheus.yml", f"--storage.tsdb.path={HOME}/tsdb"]
        containers[server.name] = container(server, words, {prometheus.PORT: server.port}, HOME)
        packages.append("prometheus")
    if manager is not None:
        files["config/alertmanager.yml"] = alertmanager.configuration(receiver(spec))
        words = [
            alertmanager.PROGRAM,
            f"--config.file={CONFIG}/alertmanager.yml",
            f"--storage.path={HOME}/alerts",
        ]
        containers[manager.name] = container(
            manager, [*words, "--cluster.listen-address="], {alertmanager.PORT: manager.port}
        )
        packages.append(alertmanager.PROGRAM)
    if (grafana := found["grafana"]) is not None and server is not None:
        containers[grafana.name] = _grafana(grafana)
        shown = provisioned(f"{_GRAFANA}/{DASHBOARDS_FOLDER}", f"http://{server.address}:{prometheus.PORT}")
        files |= {f"grafana/{name}": text for name, text in shown.items()}
    return Parts(
        containers, files, {"admin": GRAFANA_PASSWORD} if grafana is not None else {}, tuple(packages)
    )


def _exporter(service: ServiceSpec, passwords: Mapping[str, str]) -> Container:
    return {
        **container(service, ["sh", f"{CONFIG}/exporter.sh"], {config.PORT: service.port}),
        "environment": {name: f"${{{name}}}" for name in passwords.values()},
    }


def _exporter_files(told: config.ExporterConfig, passwords: Mapping[str, str]) -> dict[str, str]:
    """Return the exporter's start script, its configuration and the Outlast modules that it imports."""
    root = Path(outlast.__file__).parent.parent
    modules = _modules(root, told.system)
    return {
        "config/exporter.sh": script("exporter.sh", __package__),
        "config/exporter.passwords.sh": password_script(passwords),
        f"config/{config.FILE}": told.to_json().decode(),
        **{f"config/exporter/{module.relative_to(root)}": module.read_text() for module in modules},
    }


def _modules(root: Path, system: str) -> list[Path]:
    """Return the Outlast source files that the exporter imports.

    A fresh interpreter lists them, because the current process has imported many other modules.
    """
    if (owner := EXPORTER_PROBES.plugin_of(system)) is not None and owner not in built_in_plugins():
        raise UnavailableError(
            f"cannot include the exporter probes of plugin {owner.name} in a Compose project",
            hint="export the cluster without an exporter",
        )
    done = subprocess.run(
        [sys.executable, "-c", _MODULES, system], capture_output=True, text=True, check=False
    )
    if done.returncode != 0:
        raise HarnessError(f"cannot import the exporter: {done.stderr.strip()}")
    places = map(Path, done.stdout.splitlines())
    own = [place for place in places if place.is_relative_to(root / "outlast")]
    # Include .pyi stubs, because outlast.sdk reads its stub at run time.
    return own + [stub for place in own if (stub := place.with_suffix(".pyi")).exists()]


def _grafana(service: ServiceSpec) -> Container:
    return {
        **container(service, [], {GRAFANA_PORT: service.port}),
        "image": GRAFANA_IMAGE,
        "volumes": [
            f"./grafana/{folder}:{_GRAFANA}/{folder}:ro"
            for folder in (PROVISIONING_FOLDER, DASHBOARDS_FOLDER)
        ],
        # Anyone who can reach 127.0.0.1 may view the dashboards. Changes require the admin login.
        "environment": {
            "GF_AUTH_ANONYMOUS_ENABLED": "true",
            "GF_SECURITY_ADMIN_PASSWORD": f"${{{GRAFANA_PASSWORD}}}",
        },
    }
