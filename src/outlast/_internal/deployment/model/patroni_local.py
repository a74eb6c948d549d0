"""A Patroni node's local configuration, from its files and its environment variables.

Source: Patroni's config.py, tags.py and watchdog/base.py, and the constructors in its package dcs.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final, Literal

from outlast._internal.deployment.formats.patroni import (
    DCS_SECTIONS,
    parse_bool,
    parse_int,
    parse_watchdog_mode,
    split_address,
)
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.model.patroni_dynamic import (
    DERIVED_PARAMETERS,
    SHARED_PARAMETERS,
    PatroniDynamicConfig,
    accepts_parameter,
)
from outlast._internal.deployment.patroni_releases import (
    NODE_SETTINGS,
    QUORUM_MODE,
    IgnoredSetting,
    ignored_settings,
    without_ignored,
)

ROLES: Final = ("superuser", "replication", "rewind")
DEFAULT_WATCHDOG: Final = "/dev/watchdog"
REJOIN_SWITCHES: Final = (
    "use_pg_rewind",
    "remove_data_directory_on_rewind_failure",
    "remove_data_directory_on_diverged_timelines",
)
"""The keys of the section ``postgresql`` that let a node rejoin after its history has diverged."""
_LOCAL_ONLY: Final = (
    "connect_address",
    "proxy_address",
    "listen",
    "config_dir",
    "data_dir",
    "pgpass",
    "authentication",
)
"""The keys of the section ``postgresql`` that the DCS cannot set."""
DCS_PORTS: Final = {"consul": 8500, "etcd": 2379, "etcd3": 2379, "zookeeper": 2181}
_ENDPOINT_KEYS: Final = {
    "consul": ("url", "host"),
    "etcd": ("proxy", "url", "hosts", "host"),
    "etcd3": ("proxy", "url", "hosts", "host"),
    "raft": ("partner_addrs",),
    "zookeeper": ("hosts",),
}
"""The keys that can give the endpoints of each DCS. Patroni uses the first key that the section has."""


@dataclass(frozen=True, slots=True)
class DcsEndpoint:
    """Where Patroni connects to its DCS.

    Attributes:
        port: The port, or None if it is not a number.
        scheme: ``http`` or ``https``, or "" for ZooKeeper and Raft.
        at: The setting that lists the endpoint. It has no value if Patroni defaults to the local Consul agent.
    """

    host: str
    port: int | None
    scheme: str
    at: FileSetting


@dataclass(eq=False)
class PatroniLocalConfig:
    """One node's configuration.

    Attributes:
        stated: The settings as written in the node's files and environment variables, from ``read_local_settings``.
        version: The node's release of Patroni, or "" for the newest.
    """

    stated: FileSettings
    version: str = ""

    @property
    def document(self) -> Mapping[str, Any]:
        """The node's files and variables as one document."""
        return self.stated.root.value or {}

    @cached_property
    def ignored(self) -> list[IgnoredSetting]:
        """The settings that the node's Patroni release does not know."""
        return ignored_settings(self.stated, NODE_SETTINGS, self.version)

    @cached_property
    def settings(self) -> FileSettings:
        """The settings that the node's Patroni release reads."""
        return without_ignored(self.stated, self.ignored)

    @property
    def name(self) -> FileSetting:
        """The member's name. Old files have it in the section ``postgresql``."""
        return self.settings["name"] or self.settings["postgresql.name"] or self.settings["name"]

    @property
    def citus_group(self) -> int | None:
        """The node's Citus group, or None if the ``citus`` section is missing or invalid."""
        group, database = self.settings["citus.group"].value, self.settings["citus.database"].value
        return group if isinstance(group, int) and isinstance(database, str) else None

    @property
    def leader_key(self) -> str:
        """The path of the leader key in the DCS, or "" if the files do not determine it."""
        parts = [self.settings[key] for key in ("namespace", "scope", "citus.group")]
        if not self.settings["scope"] or not all(part or part.is_certain for part in parts):
            return ""
        namespace = self.settings["namespace"].text if self.settings["namespace"] else "service"
        group = "" if self.citus_group is None else self.citus_group
        return re.sub("/+", "/", f"/{namespace}/{self.settings['scope'].text}/{group}/leader")

    @property
    def dcs_kind(self) -> str:
        """The section that names the node's DCS, such as ``etcd3``, or ""."""
        if self.settings["zookeeper.exhibitor"]:
            return "exhibitor"
        return next((section for section in DCS_SECTIONS if self.settings[section]), "")

    @cached_property
    def dcs_endpoints(self) -> list[DcsEndpoint]:
        """The DCS members or proxies that the node connects to first. For Raft, these include the node itself."""
        kind = self.dcs_kind
        section = self.settings.below(kind)
        key = next((key for key in _ENDPOINT_KEYS.get(kind, ()) if section[key]), "host")
        scheme = ""
        if kind in ("consul", "etcd", "etcd3"):
            scheme = section["scheme" if kind == "consul" else "protocol"].text or "http"
        at, usual_port = section[key], DCS_PORTS.get(kind)
        if key in ("url", "proxy"):
            scheme, _, rest = at.text.rpartition("://")
            address = rest.rpartition("@")[2].partition("/")[0]
            return [DcsEndpoint(*split_address(address, usual_port), scheme, at)]
        stated_port = parse_int(section["port"].value) if scheme else None
        if key == "host" and (at or (kind == "consul" and at.is_certain)):
            host, port = split_address(at.text or "127.0.0.1", usual_port)
            return [DcsEndpoint(host, stated_port or port, scheme, at)]
        listed = at.value if isinstance(at.value, list) else at.text.split(",")
        addresses = [(str(address), at) for address in listed]
        if kind == "raft":
            addresses.append((section["self_addr"].text, at or section["self_addr"]))
        # ZooKeeper's last address may end in a path.
        plain = [(address.rpartition("://")[2].partition("/")[0], place) for address, place in addresses]
        endpoints = (
            DcsEndpoint(*split_address(address, stated_port or usual_port), scheme, place)
            for address, place in plain
            if address.strip()
        )
        return list({(endpoint.host, endpoint.port): endpoint for endpoint in endpoints}.values())

    @property
    def lacks_dcs_address(self) -> bool:
        """Whether the node has a section for etcd or ZooKeeper that does not say how to find it."""
        if self.dcs_kind not in ("etcd", "etcd3", "zookeeper") or self.dcs_endpoints:
            return False
        section = self.settings.below(self.dcs_kind)
        return not section["srv"] and section["hosts"].is_certain and section["host"].is_certain

    def barring_tag(self, role: Literal["failover", "sync"]) -> FileSetting | None:
        """Return the tag that bars the node from promotion or from being a synchronous standby, or None.

        ``nofailover`` or ``nosync`` bars the node if its value is true. As in Patroni, any non-empty string is true.
        If that tag is not set, a ``failover_priority`` or ``sync_priority`` of 0 or less bars the node.
        """
        switch, priority = self.settings[f"tags.no{role}"], self.settings[f"tags.{role}_priority"]
        if switch:
            return switch if switch.value else None
        number = parse_int(priority.value)
        return priority if number is not None and number <= 0 else None

    @property
    def may_lead(self) -> bool:
        """Whether the node's tags allow a promotion."""
        return self.barring_tag("failover") is None

    @property
    def streams(self) -> bool:
        """Whether the node's tags allow streaming replication."""
        return not parse_bool(self.settings["tags.nostream"].value)

    @property
    def watchdog_mode(self) -> Literal["required", "automatic", "off"]:
        """The watchdog mode, which is ``automatic`` by default."""
        if "watchdog.mode" not in self.settings.entries:
            return "automatic"
        return parse_watchdog_mode(self.settings["watchdog.mode"].value)

    @property
    def watchdog_device(self) -> str:
        """The path of the node's watchdog."""
        return self.settings["watchdog.device"].text or DEFAULT_WATCHDOG

    def watchdog_timeout_s(self, ttl_s: int) -> int:
        """Return the time after which the watchdog resets the host, in seconds."""
        margin_s = self.settings["watchdog.safety_margin"].number(5)
        return ttl_s // 2 if margin_s == -1 else ttl_s - margin_s

    @property
    def port(self) -> int:
        """The port on which the node's PostgreSQL listens."""
        return split_address(self.settings["postgresql.listen"].text, None)[1] or 5432

    @property
    def client_certificate(self) -> tuple[str, str]:
        """The certificate and the key with which a client of the REST API can log in. Each may be ""."""
        section = "ctl" if self.settings["ctl.certfile"].text else "restapi"
        return self.settings[f"{section}.certfile"].text, self.settings[f"{section}.keyfile"].text

    @property
    def has_old_logins(self) -> bool:
        """Whether the logins are directly under ``postgresql``, as before Patroni 1.0, not under ``authentication``."""
        roles = ("superuser", "replication", "pg_rewind")
        is_new = any(key.startswith("postgresql.authentication") for key in self.settings.entries)
        return not is_new and any(self.settings[f"postgresql.{role}"] for role in roles)

    def login(self, role: str) -> FileSettings:
        """Return the user name, the password and the other options of one of the node's ``ROLES``."""
        section = "postgresql" if self.has_old_logins else "postgresql.authentication"
        old_rewind = self.settings.below("postgresql.pg_rewind")
        if role == "superuser" and old_rewind.root and not self.settings[f"{section}.superuser"]:
            return old_rewind
        return self.settings.below(f"{section}.{role}")

    @cached_property
    def seed(self) -> FileSettings:
        """The ``bootstrap.dcs`` settings that the node writes to the DCS if it creates the cluster.

        ``root.value`` is None if the node has no such settings.
        """
        seed = self.settings.below("bootstrap.dcs")
        if self.citus_group is not None and "synchronous_mode" not in seed.entries:
            mode = "quorum" if not self.version or QUORUM_MODE.is_known_to(self.version) else True
            stated = seed.root.value if isinstance(seed.root.value, dict) else {}
            seed.root = replace(seed.root, value={**stated, "synchronous_mode": mode})
            seed.entries["synchronous_mode"] = replace(seed["synchronous_mode"], value=mode)
        return seed

    @property
    def can_bootstrap(self) -> bool:
        """Whether the node can create the cluster when the DCS is empty."""
        return self.may_lead and isinstance(self.seed.root.value, dict)

    def postgresql(self, dynamic: PatroniDynamicConfig) -> FileSettings:
        """Return the node's effective ``postgresql`` section. A key in the node's file replaces the key in the DCS.

        But only the DCS can set ``use_slots``, and ``parameters`` is merged by name. Parameters that Patroni ignores
        are left out, and Patroni's defaults are not added.
        """
        own, shared = self.settings.below("postgresql"), dynamic.settings.below("postgresql")
        own.entries.pop("use_slots", None)
        entries: dict[str, FileSetting] = {}
        for key, setting in shared.entries.items():
            section, _, name = key.partition(".")
            if section == "parameters":
                if accepts_parameter(name, setting.value):
                    entries[key] = setting
            elif section not in _LOCAL_ONLY and section not in own.entries:
                entries[key] = setting
        for key, setting in own.entries.items():
            section, _, name = key.partition(".")
            if key == "parameters":
                entries.setdefault(key, setting)
            elif section != "parameters" or name not in (*SHARED_PARAMETERS, *DERIVED_PARAMETERS):
                entries[key] = setting
        merged = replace(shared, entries=entries)
        if self.has_old_logins:
            entries["use_pg_rewind"] = replace(merged["use_pg_rewind"], value="pg_rewind" in own.entries)
        return merged
