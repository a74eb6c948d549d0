"""Models a Patroni cluster: the local and dynamic configurations, and the PostgreSQL settings that result from them.

Source: Patroni's config.py; ha.py, bootstrap; and postgresql/config.py, write_postgresql_conf and replace_pg_hba.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain, product
from typing import Final, Literal

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.formats.patroni import VARIABLE_SETTINGS, read_local_settings
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.unknown import is_known
from outlast._internal.deployment.formats.yaml import YamlLimitError, read_yaml
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.addresses import AddressBook
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.deployment.model.patroni_addresses import AdvertisedAddress, PatroniAddress
from outlast._internal.deployment.model.patroni_dynamic import (
    DERIVED_PARAMETERS,
    SHARED_PARAMETERS,
    PatroniDynamicConfig,
)
from outlast._internal.deployment.model.patroni_local import DEFAULT_WATCHDOG, PatroniLocalConfig
from outlast._internal.deployment.model.servers import ServerFiles, major_version, patroni_server_files
from outlast._internal.deployment.model.upstream import StandbyUpstream
from outlast._internal.deployment.releases import version_in, version_key
from outlast._internal.deployment.services import HostService

_PACKAGE_PATH: Final = re.compile(r"/(?:postgresql/|pgsql[-/])\d+\b")
"""Matches the version in Debian's and PGDG's paths. It skips /data/pg12, where 12 may be a node's number."""
_MAY_ADD_RULES: Final = (
    "bootstrap.method",
    "bootstrap.post_init",
    "bootstrap.post_bootstrap",
    "postgresql.config_dir",
)
"""If any of these settings is present, pg_hba.conf may hold more than initdb's rules and ``bootstrap.pg_hba``."""


@dataclass(eq=False, slots=True, kw_only=True)
class PatroniNode(DatabaseNode):
    """A server that Patroni manages.

    Attributes:
        dynamic: Patroni's dynamic configuration. This is the output of ``patronictl show-config``, if the user gave
            it. Otherwise it is this node's ``bootstrap.dcs``, or another node's if this node cannot create the
            cluster.
        postgresql: The effective ``postgresql`` section.
        files: The node's postgresql.conf and pg_hba.conf, without Patroni's settings.
    """

    service: HostService
    local: PatroniLocalConfig
    dynamic: PatroniDynamicConfig
    postgresql: FileSettings
    files: ServerFiles
    address: PatroniAddress
    api_address: PatroniAddress

    @property
    def uses_rewind(self) -> bool:
        """Whether the node uses pg_rewind. As in Patroni, any non-empty string counts as true."""
        return bool(self.postgresql["use_pg_rewind"].value)

    @property
    def replica_methods(self) -> list[str]:
        """The methods with which the node creates its data directory as a standby, in the order of their use."""
        stated = (
            self.postgresql["create_replica_methods"].value or self.postgresql["create_replica_method"].value
        )
        return [str(name) for name in stated] if isinstance(stated, list) and stated else ["basebackup"]

    @property
    def restore_command(self) -> FileSetting:
        """The command with which the node fetches WAL from an archive."""
        stated = self.postgresql["recovery_conf.restore_command"]
        return stated if stated.text else self.parameters["restore_command"]


def local_config(patroni: HostService) -> PatroniLocalConfig:
    """Return the configuration that a Patroni service reads in a lab. Raises ConfigError.

    The result can differ from what the user wrote, because the lab may add variables or adapt another node's file.
    """
    settings = read_local_settings(patroni.config_sources(), _variables(patroni))
    return PatroniLocalConfig(settings, patroni.host.versions.get("patroni", ""))


def _variables(patroni: HostService) -> Iterator[FileSetting]:
    for name, assigned in patroni.unit.variables(patroni.host.text).items():
        yield FileSetting(
            "environment", patroni.host.origin_of(assigned.path), assigned.line, (name,), assigned.value
        )


@dataclass(eq=False)
class PatroniDeployment:
    """The Patroni services of a deployment.

    ``members`` and ``dynamic`` describe what runs in a lab. ``configs`` and ``nodes`` hold only what the user
    wrote, and leave out a file that does not parse.

    Attributes:
        services: All Patroni services.
        configured: One service for each of the user's configuration files.
        loose_variables: The names of the ``PATRONI_*`` variables that the user's files mention, when the files are
            not arranged by host. Such a variable may override any node's configuration file.
        container_variables: The variables that a Compose project sets for each node's container, by the path of the
            Patroni configuration file that they override.
    """

    stack: Stack
    services: Sequence[HostService]
    configured: Sequence[HostService]
    addresses: AddressBook
    loose_variables: Collection[str] = ()
    container_variables: Mapping[str, Sequence[Sequence[FileSetting]]] = field(default_factory=dict)
    _parameters_by_host: dict[str, FileSettings] = field(default_factory=dict, init=False, repr=False)

    @cached_property
    def members(self) -> dict[str, PatroniLocalConfig]:
        """The configuration on each host that runs Patroni, by the host's name. Raises ConfigError."""
        return {service.host.name: local_config(service) for service in self.services if service.host.name}

    @cached_property
    def dynamic(self) -> PatroniDynamicConfig:
        """Patroni's dynamic configuration.

        This is the output of ``patronictl show-config`` if the user gave it, or else the ``bootstrap.dcs`` of the
        node that creates the cluster.
        """
        return self.dynamic_in(self.oldest_version)

    def dynamic_in(self, version: str) -> PatroniDynamicConfig:
        """Return the dynamic configuration as Patroni ``version`` reads it. Raises ConfigError.

        An empty ``version`` means the newest release.
        """
        if self.stack.live_settings:
            return PatroniDynamicConfig(self._read_live(), version)
        members = [replace(member, version=version) for member in self.members.values()]
        seed = PatroniDynamicConfig(founding_seed(members), version)
        # With an invalid timeout, Patroni logs an error and creates the cluster with an empty configuration.
        return PatroniDynamicConfig(founding_seed([]), version) if seed.invalid_timeouts else seed

    def parameters_on(self, patroni: HostService) -> FileSettings:
        """Return the parameters of a member's PostgreSQL."""
        if (host := patroni.host.name) not in self._parameters_by_host:
            section = self.members[host].postgresql(self.dynamic)
            self._parameters_by_host[host] = _parameters(section, _server_files(patroni, section))
        return self._parameters_by_host[host]

    def uses_watchdog(self, patroni: HostService) -> bool:
        """Return whether a member's host has a watchdog that its Patroni arms."""
        return (
            DEFAULT_WATCHDOG in patroni.host.files and self.members[patroni.host.name].watchdog_mode != "off"
        )

    @cached_property
    def oldest_version(self) -> str:
        """The oldest release of Patroni on any host, or "" if none is known."""
        versions = [service.host.versions.get("patroni", "") for service in self.services]
        return min(filter(None, versions), key=version_key, default="")

    @cached_property
    def live(self) -> PatroniDynamicConfig | None:
        """The output of ``patronictl show-config``, if the user gave one that parses."""
        if self.stack.live_settings:
            with suppress(ConfigError):
                return PatroniDynamicConfig(self._read_live(), self.oldest_version)
        return None

    def _read_live(self) -> FileSettings:
        assert self.stack.live_settings is not None
        file = read_yaml(self.stack.live_settings.as_written, "patronictl")
        return FileSettings(replace(file.root, value=file.data), dict(file.entries))

    @cached_property
    def configs(self) -> list[PatroniLocalConfig]:
        """The configurations that the user wrote. Raises YamlLimitError.

        A file that several containers share gives one for each variable that names a node, even if two names are equal.
        """
        found = []
        for service in self.configured:
            containers = self.container_variables.get(service.host.origin_of(service.config), [()])
            try:
                written = [self._written_settings(service, variables) for variables in containers]
            except YamlLimitError:
                raise
            except ConfigError:
                continue  # The rule `syntax` reports this error.
            by_name = {(own["name"].text, own["name"].file, own["name"].line): own for own in written}
            for settings in by_name.values():
                found.append(PatroniLocalConfig(settings, service.host.versions.get("patroni", "")))
        return found

    def _written_settings(self, service: HostService, in_container: Sequence[FileSetting]) -> FileSettings:
        """Return a node's settings as the user wrote them, with the overrides from its variables.

        If the user's files are not arranged by host, only a Compose project shows which node a variable is for. Any
        other variable may or may not apply to this node, so the setting that it would override is marked as unknown.
        """
        variables = [variable for variable in _variables(service) if variable.file and self.stack.is_by_host]
        variables += in_container
        settings = read_local_settings(service.config_sources(), variables)
        undecided = set(self.loose_variables) - {variable.key for variable in variables}
        for name in sorted(VARIABLE_SETTINGS.keys() & undecided):
            key = VARIABLE_SETTINGS[name]
            unknown = replace(settings[key], value=None, is_certain=False)
            others = {other: at for other, at in settings.entries.items() if not other.startswith(f"{key}.")}
            settings.entries = others | {key: unknown}
        return settings

    @cached_property
    def nodes(self) -> list[PatroniNode]:
        """The servers that ``configs`` describe."""
        services = {service.host.origin_of(service.config): service for service in self.configured}
        return [self._node(services[local.stated.root.file], local) for local in self.configs]

    def node_on(self, host: str) -> PatroniNode | None:
        """Return the server that a host runs. ``nodes`` has only the first of the hosts that share a file."""
        for service in self.services:
            if service.host.name != host:
                continue
            for local in self.configs:
                if local.stated.root.file == service.host.origin_of(service.config):
                    return self._node(service, local)
        return None

    @cached_property
    def reviewed_dynamics(self) -> list[PatroniDynamicConfig]:
        """Each dynamic configuration in the user's files that may take effect."""
        return [self.live] if self.live else [node.dynamic for node in self.nodes]

    @cached_property
    def upstream(self) -> StandbyUpstream | None:
        """What the cluster follows if it is a standby site. The live settings decide, or else ``bootstrap.dcs``."""
        return (self.live or PatroniDynamicConfig(founding_seed(self.configs), self.oldest_version)).upstream

    @cached_property
    def _advertised(self) -> dict[tuple[str, str], list[AdvertisedAddress]]:
        """The nodes' addresses, by scope and section."""
        advertised: dict[tuple[str, str], list[AdvertisedAddress]] = {}
        for local, section in product(self.configs, ("postgresql", "restapi")):
            at = local.settings[f"{section}.connect_address"]
            address = AdvertisedAddress(
                local.settings, at, at.text, self.addresses.machine(host_and_port(at.text)[0])
            )
            advertised.setdefault((local.settings["scope"].text, section), []).append(address)
        return advertised

    def _address(
        self, section: Literal["postgresql", "restapi"], local: PatroniLocalConfig
    ) -> PatroniAddress:
        cluster = self._advertised[local.settings["scope"].text, section]
        return PatroniAddress(section, local.settings, cluster, self.addresses)

    def _node(self, service: HostService, local: PatroniLocalConfig) -> PatroniNode:
        group = self.configs
        dynamic = self.live or PatroniDynamicConfig(_seed_for(local, group), self.oldest_version)
        section = local.postgresql(dynamic)
        files = _server_files(service, section)
        address, api_address = self._address("postgresql", local), self._address("restapi", local)
        certificate = local.settings["restapi.certfile"]
        return PatroniNode(
            name=local.name.text or address.host,
            host=address.host,
            port=address.port,
            parameters=_parameters(section, files),
            hba=_hba(local, section, files, group),
            logins=_logins(local, section),
            manager="patroni",
            version=major_version(service.host) or postgres_version(service, section) or files.version,
            manager_sets_sync=dynamic.is_synchronous,
            may_lead=local.may_lead,
            api_port=api_address.port,
            api_has_tls=bool(certificate) or not certificate.is_certain,
            service=service,
            local=local,
            dynamic=dynamic,
            postgresql=section,
            files=files,
            address=address,
            api_address=api_address,
        )


def founding_seed(group: Sequence[PatroniLocalConfig]) -> FileSettings:
    """Return the ``bootstrap.dcs`` of the first node that can create the cluster.

    If no node can, use the first node that has this section.
    """
    founders = chain(
        (local for local in group if local.can_bootstrap), (local for local in group if local.seed.root)
    )
    return next((local.seed for local in founders), FileSettings(FileSetting("patroni", "")))


def _seed_for(local: PatroniLocalConfig, group: Sequence[PatroniLocalConfig]) -> FileSettings:
    """Return the ``bootstrap.dcs`` with which a node is reviewed.

    Only the section of the node that creates the cluster takes effect. So a value is marked as uncertain if it
    differs from the value on the first node that can create the cluster.
    """
    first = founding_seed(group)
    if not local.can_bootstrap:
        return first if first.root else local.seed
    entries: dict[str, FileSetting] = {}
    for key, setting in local.seed.entries.items():
        # A list item is as certain as its list, because a list applies as a whole.
        if isinstance(setting.path[-1], int):
            is_shared = entries[key.rpartition(".")[0]].is_certain
        else:
            is_shared = isinstance(setting.value, dict) or setting.word == first[key].word
        entries[key] = setting if is_shared else replace(setting, is_certain=False)
    return replace(local.seed, entries=entries)


def _server_files(patroni: HostService, section: FileSettings) -> ServerFiles:
    return patroni_server_files(
        patroni.host,
        data_dir=section["data_dir"].text,
        config_dir=section["config_dir"].text,
        custom_conf=section["custom_conf"].text,
        hba_file=section["parameters.hba_file"].text,
    )


def _parameters(section: FileSettings, files: ServerFiles) -> FileSettings:
    """Return a node's effective PostgreSQL parameters. Patroni's built-in defaults have an empty ``file``.

    Patroni overrides postgresql.conf. ALTER SYSTEM overrides Patroni, except for ``SHARED_PARAMETERS`` and
    ``DERIVED_PARAMETERS``, most of which Patroni passes on the command line. Where the parameters depend on the
    node's role, these are the ones that it has as the primary.
    """
    stated = section.below("parameters")
    forced = (*SHARED_PARAMETERS, *DERIVED_PARAMETERS)
    base = {name: at for name, at in files.parameters.entries.items() if name not in forced}
    altered = {name: at for name, at in base.items() if at.file.endswith(".auto.conf")}
    defaults = {
        name: FileSetting("patroni", "", None, (name,), value)
        for name, value in SHARED_PARAMETERS.items()
        if value is not None
    }
    by_role = section.below("parameters_primary").entries
    as_primary = {name: at for name, at in by_role.items() if name not in forced}
    entries = base | defaults | stated.entries | as_primary | altered
    return replace(stated, entries=entries, host=files.parameters.host)


def postgres_version(patroni: HostService, section: FileSettings) -> int | None:
    """Return the major version of PostgreSQL that the paths in a node's effective settings name."""
    search_path = patroni.unit.environment(patroni.host.text).get("PATH", "")
    others = (search_path, section["data_dir"].text, section["config_dir"].text)
    paths = [section["bin_dir"].text, *(found for path in others for found in _PACKAGE_PATH.findall(path))]
    return next((version_key(version)[0] for path in paths if (version := version_in(path))), None)


def _hba(
    local: PatroniLocalConfig, section: FileSettings, files: ServerFiles, group: Sequence[PatroniLocalConfig]
) -> list[FileSetting]:
    if section["parameters.hba_file"]:
        return list(files.hba)
    for key in ("pg_hba_primary", "pg_hba"):
        if section[key].value:
            return _lines(section.below(key))
    # Patroni uses bootstrap.pg_hba only from the node that creates the cluster, and appends it to pg_hba.conf. The
    # lines are therefore certain only if the nodes' lists agree and no setting may add other rules.
    lists = {other.settings["bootstrap.pg_hba"].text for other in group} - {""}
    is_all = len(lists) == 1 and not any(local.settings[key] for key in _MAY_ADD_RULES)
    is_all &= not PatroniDynamicConfig(local.seed).is_standby_cluster  # It gets the main site's pg_hba.conf.
    appended = _lines(local.settings.below("bootstrap.pg_hba"))
    return [*files.hba, *(replace(line, is_certain=is_all) for line in appended)]


def _lines(listed: FileSettings) -> list[FileSetting]:
    return [line for index, line in listed.entries.items() if index.isdecimal()]


def _logins(local: PatroniLocalConfig, section: FileSettings) -> dict[str, tuple[str, str]]:
    logins = {"replication": ("replication", user_name(local.login("replication")))}
    if section["use_pg_rewind"].value:
        rewind = local.login("rewind")
        role = rewind if rewind.root or rewind.entries else local.login("superuser")
        logins["rewind"] = (section["database"].text or "postgres", user_name(role))
    return logins


def user_name(login: FileSettings) -> str:
    """Return the name of a role, or "" if it is missing or a placeholder."""
    name = login["username"]
    return name.text if is_known(name) and re.fullmatch(r"[\w.-]+", name.text) else ""
