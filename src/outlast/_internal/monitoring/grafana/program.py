"""Finds Grafana, and starts it on a host of the lab with Outlast's data source and dashboards.

Sources: Grafana's conf/defaults.ini, and the start scripts in its packaging directory.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.hosts.base import Host, Process, Program
from outlast._internal.lab.interfaces import credentials
from outlast._internal.lab.interfaces.builds import own_program
from outlast._internal.lab.interfaces.programs import missing, program
from outlast._internal.monitoring.grafana.export import DASHBOARDS_FOLDER, PROVISIONING_FOLDER, provisioned
from outlast._internal.postgres.servers.seed import POSTGRES_UID

PORT: Final = 3000
PROGRAM: Final = "grafana"
LOG: Final = "log/grafana.log"
CONFIG_FILE: Final = "grafana.ini"
ADMIN: Final = "grafana-admin"
"""The login of Grafana's administrator.

The lab stores the passwords of Grafana and of the database users together, keyed by login. A database user may be
called ``admin``, so Grafana's administrator needs a different login.
"""

_PACKAGE_HOME: Final = Path("/usr/share/grafana")
_OFFLINE: Final = {
    "analytics": {
        "reporting_enabled": "false",
        "check_for_updates": "false",
        "check_for_plugin_updates": "false",
        "feedback_links_enabled": "false",
    },
    "news": {"news_feed_enabled": "false"},
    "plugins": {
        "preinstall_disabled": "true",
        "public_key_retrieval_disabled": "true",
        "plugin_admin_enabled": "false",
    },
    "snapshots": {"external_enabled": "false"},
}


@dataclass(frozen=True, slots=True)
class GrafanaInstall:
    """A Grafana installation. ``home`` is the directory with its default settings and web assets."""

    program: Path
    home: Path


def find(spec: ClusterSpec) -> GrafanaInstall | None:
    """Return the Grafana that the spec's ``bin`` setting selects, or else the installed Grafana, or else None.

    Raises UnavailableError if the selected program is missing, or if Grafana's home directory cannot be
    found.
    """
    path = own_program(spec, PROGRAM)
    if path is None and missing(PROGRAM, image=spec.image):
        return None
    path = path or Path(program(PROGRAM, spec.image))
    if spec.image:
        return GrafanaInstall(path, _PACKAGE_HOME)
    prefix = path.resolve().parent.parent
    for home in (prefix, prefix / "share" / PROGRAM):
        if (home / "conf" / "defaults.ini").is_file():
            # Packages put a wrapper script on PATH that adds the system-wide configuration, so use the binary
            # itself.
            binary = home / "bin" / PROGRAM
            return GrafanaInstall(binary if binary.is_file() else path, home)
    raise UnavailableError(
        f"cannot find Grafana's conf/defaults.ini in {prefix} or {prefix / 'share' / PROGRAM}",
        hint="set --bin grafana to the directory of a complete Grafana release",
    )


def configuration(folder: Path, address: str, password: str, first_dashboard: str) -> str:
    """Return grafana.ini. Anyone may view the dashboards, and only the administrator may change anything."""
    sections: dict[str, Mapping[str, object]] = {
        "paths": {
            "data": folder / "data",
            "logs": folder / "log",
            "plugins": folder / "plugins",
            "provisioning": folder / PROVISIONING_FOLDER,
        },
        "server": {"http_addr": address, "http_port": PORT},
        "log": {"mode": "console", "level": "warn"},
        "security": {
            "admin_user": ADMIN,
            "admin_password": password,
            "secret_key": secrets.token_urlsafe(24),
            "disable_gravatar": "true",
        },
        "users": {"allow_sign_up": "false"},
        "auth.anonymous": {"enabled": "true", "org_role": "Viewer"},
        "dashboards": {"default_home_dashboard_path": folder / DASHBOARDS_FOLDER / f"{first_dashboard}.json"},
        **_OFFLINE,
    }
    # Values are triple-quoted so that Grafana does not treat a # or ; in them as the start of a comment.
    return "\n".join(
        f"[{name}]\n" + "".join(f'{key} = """{value}"""\n' for key, value in settings.items())
        for name, settings in sections.items()
    )


async def start(
    host: Host, install: GrafanaInstall, lab_folder: Path, prometheus_url: str, first_dashboard: str
) -> Process:
    """Provision and start Grafana. A restart keeps its password and its database."""
    for name, text in provisioned(str(host.folder / DASHBOARDS_FOLDER), prometheus_url).items():
        await host.put(name, text.encode())
    config = host.folder / CONFIG_FILE
    if not config.exists():
        users = [*credentials.load(lab_folder).passwords, ADMIN]
        password = credentials.generate(lab_folder, users).password(ADMIN)
        await host.put(
            CONFIG_FILE, configuration(host.folder, host.address, password, first_dashboard).encode()
        )
    argv = [str(install.program), "server", f"--homepath={install.home}", f"--config={config}"]
    return await host.spawn(Program(PROGRAM, argv, LOG, uid=POSTGRES_UID))
