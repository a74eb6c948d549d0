"""Derives the simulation's inputs from a cluster spec: the Patroni to load, and the settings that a lab would use."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.deployment.formats.conf_units import as_boolean, as_seconds
from outlast._internal.lab.interfaces.builds import own_program
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.postgres.servers.settings import server_parameters
from outlast._internal.systems.etcd.member import timing_of
from outlast._internal.systems.patroni import settings
from outlast._internal.systems.patroni.features import package_folder
from outlast._internal.systems.patroni.simulation.adapter.configuration import PatroniConfig
from outlast._internal.systems.patroni.simulation.adapter.sql import SYSTEM_ID
from outlast._internal.systems.patroni.simulation.model.environment import ClusterModel, ServerSettings
from outlast._internal.systems.patroni.sites import sites

_YEAR_S: Final = 365 * 86400


def patroni_source(spec: ClusterSpec) -> tuple[Path, str]:
    """Return the package directory and the release of the cluster's Patroni. Raises UnavailableError."""
    program = own_program(spec, "patroni")
    package = package_folder(program)
    if package is None:
        raise UnavailableError(
            f"cannot find the Patroni source code for {program}, which the simulation requires",
            hint="set --bin patroni=PATH to a virtual environment in which Patroni is installed",
        )
    stated = re.search(
        r"__version__ = ['\"](\d+)(.*?)['\"]", (package / "version.py").read_text(encoding="utf-8")
    )
    release = "".join(stated.groups()) if stated else "(unknown version)"
    if stated is None or int(stated[1]) not in (4, 5):
        raise UnavailableError(f"the simulation requires Patroni 4 or 5, but found Patroni {release}")
    return package, release


def node_config(spec: ClusterSpec, node: NodeSpec) -> PatroniConfig:
    """Return a node's effective configuration: its local file merged over the dynamic configuration."""
    no_secrets = Credentials(defaultdict(str), Path())
    own: dict[str, Any] = settings.node_document(spec, node, Path(), no_secrets, Path())
    dynamic = settings.dynamic_document(spec, settings.timing(spec))
    config = PatroniConfig(settings.merge(dynamic, own))
    config["postgresql"] |= {
        "name": node.name,
        "scope": own["scope"],
        "retry_timeout": config["retry_timeout"],
    }
    # The user's scripts are not simulated. The function ``limits.warnings`` reports that to the user.
    for script in ("callbacks", "pre_promote", "before_stop"):
        config["postgresql"].pop(script, None)
    config["restapi"] = {"connect_address": f"{node.address}:{settings.REST_PORT}"}
    config["postgresql"] |= {"connect_address": f"{node.address}:5432", "data_dir": "data", "bin_name": {}}
    config["etcd3"] = {"hosts": [f"{member.address}:2379" for member in spec.dcs]}
    config.dynamic_configuration = dynamic
    return config


def can_rewind(spec: ClusterSpec) -> bool:
    """Return whether pg_rewind can run, which requires data checksums or wal_log_hints."""
    return spec.checksums or bool(as_boolean(server_parameters(spec)["wal_log_hints"]))


def first_model(spec: ClusterSpec) -> ClusterModel:
    """Return the model's initial state. As in a new lab, all standbys stream from the primary."""
    primary, site = spec.primary().name, sites(spec)[0]
    parameters = {node.name: server_parameters(settings.as_run_on(spec, node)) for node in spec.nodes}
    dynamic = settings.dynamic_document(spec, settings.timing(spec))
    commits = {name: own.get("synchronous_commit", "on").lower() for name, own in parameters.items()}
    return ClusterModel(
        primary=primary,
        servers={
            name: ServerSettings(
                None if name == primary else primary, own.get("synchronous_standby_names", "")
            )
            for name, own in parameters.items()
        },
        dcs=tuple(member.name for member in spec.dcs),
        keys={
            site.key("initialize"): SYSTEM_ID,
            site.key("config"): json.dumps(dynamic),
            site.key("leader"): primary,
        },
        prefix=site.key(""),
        election_s=timing_of(spec, len(spec.dcs)).election_ms / 1000,
        synchronous_commit={
            name: "off" if as_boolean(commit) is False else commit for name, commit in commits.items()
        },
        wal_retry_s=_seconds(parameters[primary]["wal_retrieve_retry_interval"]),
        wal_sender_timeout_s=_seconds(parameters[primary].get("wal_sender_timeout", "60s")),
        wal_receiver_timeout_s=_seconds(parameters[primary].get("wal_receiver_timeout", "60s")),
    )


def _seconds(setting: str) -> float:
    """Convert a PostgreSQL duration, by default in milliseconds, to seconds. 0 (disabled) becomes a year."""
    seconds = as_seconds(setting, "ms")
    if seconds is None:
        raise UnavailableError(f"the simulation cannot parse the duration {setting!r}")
    return seconds or _YEAR_S
