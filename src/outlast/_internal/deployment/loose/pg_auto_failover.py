"""Adds a lab host for pg_auto_failover's monitor and for each data node, and puts their files on it."""

from __future__ import annotations

from typing import Final

from outlast._internal.deployment.formats.pg_autoctl import config_path
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.loose.files import LooseFile
from outlast._internal.deployment.loose.site import OPEN_RULES, LooseSite, extend_unit, remote
from outlast._internal.deployment.model.pg_auto_failover import GENERATED_FILES
from outlast._internal.deployment.stack.formation_checks import PASS_ALL_NODES

_CONFIG_HOME: Final = "/var/lib/postgresql/.config"
_SERVER_FILES: Final = (
    "postgresql.conf",
    "postgresql.auto.conf",
    "pg_hba.conf",
    "pg_ident.conf",
    *GENERATED_FILES,
)
_OF_MONITOR: Final = r"\bpgautofailover[.']|\bautoctl_node\b"
"""Matches what only the monitor's files have: its extension and that extension's settings, or its role."""


def place_formation(site: LooseSite) -> None:
    """Add a lab host for each pg_autoctl.cfg. The data node whose path comes first starts as the primary."""
    files = site.of("pg_autoctl")
    keepers = [file for file in files if not file.autoctl.is_monitor]
    monitors = [file for file in files if file.autoctl.is_monitor]
    if not monitors or len(keepers) < 2:
        missing = "two data nodes" if monitors else "the monitor"
        raise files[0].refusal(f"a lab needs the pg_autoctl.cfg of {missing}", PASS_ALL_NODES)
    hosts = {}
    for file in keepers:
        hosts[file] = site.add_node(file, remote([file.autoctl.hostname]), file.autoctl.name)
    for file in monitors:
        names = remote([file.autoctl.hostname, keepers[0].autoctl.monitor_host])
        hosts[file] = site.add_node(file, names, "monitor")
    of_monitor = [
        file for file in site.files if hosts[monitors[0]] in site.owners(file) or file.find(_OF_MONITOR)
    ]
    of_keepers = [file for file in site.files if file not in of_monitor]
    for file, host in hosts.items():
        _place_node(site, host, file, of_keepers if file in keepers else of_monitor)
    site.nodes = [hosts[file] for file in keepers]
    if settings := site.pick(site.nodes[0], site.of("formation")):
        site.stack.formation_file = settings.file


def _place_node(site: LooseSite, host: StackHost, config: LooseFile, files: list[LooseFile]) -> None:
    node = config.autoctl
    unit = site.run(host, "pg_autoctl", config, config_path(_CONFIG_HOME, node.pgdata), "pgautofailover")
    # The unit may be that of another node, or of a user with another home.
    extend_unit(host, unit, f'Environment="PGDATA={node.pgdata}" XDG_CONFIG_HOME={_CONFIG_HOME}')
    for name in _SERVER_FILES:
        named = [file for file in files if file.path.name.endswith(name)]
        if name in GENERATED_FILES:  # pg_autoctl writes them, so no node needs to borrow another's
            named = [file for file in named if site.owners(file) in ([], [host])]
        if found := site.pick(host, named, config):
            site.put(host, f"{node.pgdata}/{name}", found)
    if f"{node.pgdata}/pg_hba.conf" not in host.files:
        method = "trust" if node["postgresql.auth_method"].text == "trust" else "md5"
        host.supply(f"{node.pgdata}/pg_hba.conf", OPEN_RULES.replace("md5", method))
        site.note(config, "there is no pg_hba.conf", "the lab supplies one that admits every host")
