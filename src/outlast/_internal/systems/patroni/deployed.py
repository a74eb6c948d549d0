"""Describes the user's Patroni deployment with the keys of Outlast's cluster file, and edits its files."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from functools import cached_property
from typing import Any, Final

from pydantic import JsonValue

from outlast._internal.base.config.cluster import DCS_MAX, ClusterSpec
from outlast._internal.base.config.document import dotted
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.patroni import parse_int
from outlast._internal.deployment.formats.settings import Edit, FileSetting, FileSettings
from outlast._internal.deployment.model.patroni import PatroniDeployment
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig
from outlast._internal.deployment.model.patroni_local import REJOIN_SWITCHES
from outlast._internal.deployment.services import HostService
from outlast._internal.deployment.stack.facts import has_checksums, stated_standby_names
from outlast._internal.postgres.deployed.cluster import DeployedCluster
from outlast._internal.postgres.deployed.editor import DeployedEditor
from outlast._internal.postgres.editing.editor import PARAMETERS, SettingsChange
from outlast._internal.postgres.editing.postgresql_conf import STANDBY_NAMES
from outlast._internal.systems.patroni.editing.files import (
    PatroniEditor,
    ShowConfigEditor,
    dynamic_settings,
    node_settings,
    node_tags,
    placed,
)
from outlast._internal.systems.patroni.settings import timing
from outlast._internal.systems.patroni.simulated_files import SimulatedFiles

_DEFAULT_WAL_KEEP_SIZE: Final = "128MB"
_SYNC_STANDBYS_MAX: Final = 64


class DeployedPatroni(DeployedCluster):
    """A user's deployed Patroni cluster, described with the keys of a cluster file.

    The dynamic configuration is interpreted separately for each Patroni release that the nodes run.
    """

    @property
    def _patroni(self) -> PatroniDeployment:
        return self.deployment.patroni

    @cached_property
    def _services(self) -> dict[str, HostService]:
        return {service.host.name: service for service in self._patroni.services}

    @cached_property
    def _dynamics(self) -> dict[str, PatroniDynamicConfig]:
        members = self._patroni.members
        versions = {member.version for member in members.values()}
        by_version = {version: self._patroni.dynamic_in(version) for version in versions}
        return {host: by_version[member.version] for host, member in members.items()}

    def is_node(self, host: str) -> bool:
        """Return whether Patroni runs on a host. A PostgreSQL server without Patroni is not a node."""
        return host in self._services

    def node_keys(self, host: str) -> dict[str, Any]:
        """Return a node's role, and the tags that decide whether it may be promoted or synchronous."""
        member = self._patroni.members[host]
        is_never_synchronous = member.barring_tag("sync") is not None
        tags: dict[str, bool | int] = {"nosync": is_never_synchronous}
        if nofailover := member.settings["tags.nofailover"]:
            tags["nofailover"] = bool(nofailover.value)
        if (priority := parse_int(member.settings["tags.failover_priority"].value)) is not None:
            tags["failover_priority"] = max(priority, 0)
        return {
            "role": "read-only" if is_never_synchronous and not member.may_lead else "standby",
            "tags": tags,
        }

    def manager_keys(self, host: str) -> dict[str, Any]:
        """Return Patroni's timeouts and switches, the DCS, and whether the node has a watchdog and checksums."""
        member, dynamic = self._patroni.members[host], self._dynamics[host]
        section = member.postgresql(dynamic)
        return {
            "dcs": self._dcs_members,
            "watchdog": self._patroni.uses_watchdog(self._services[host]),
            "checksums": has_checksums(member),
            "patroni": {
                **dynamic.timing,
                "check_timeline": dynamic.checks_timeline,
                "failsafe_mode": dynamic.has_failsafe,
                "maximum_lag_on_failover": dynamic.maximum_lag_on_failover_bytes,
                "member_slots_ttl": dynamic.member_slots_ttl_s,
                "primary_start_timeout": dynamic.primary_start_timeout_s,
                "postgresql": {
                    "use_slots": dynamic.uses_slots,
                    **{name: bool(section[name].value) for name in REJOIN_SWITCHES},
                },
            },
        }

    @cached_property
    def _dcs_members(self) -> list[str]:
        """The names of the DCS members: up to ``DCS_MAX`` voting DCS hosts that are not database nodes.

        If their count is even, one made-up name is added, because a cluster file needs an odd number of members.
        """
        own = [host for host in self.deployment.stores.voting_hosts if host not in self.hosts][:DCS_MAX]
        return own if len(own) % 2 else [*own, *self.unused_names("dcs", 1)]

    def parameters_on(self, host: str) -> FileSettings:
        """Return a host's PostgreSQL parameters, with Patroni's default ``wal_keep_size`` as a fallback."""
        parameters = self._patroni.parameters_on(self._services[host])
        if not parameters["wal_keep_size"] and not parameters["wal_keep_segments"]:
            parameters.entries["wal_keep_size"] = FileSetting("patroni", "", value=_DEFAULT_WAL_KEEP_SIZE)
        return parameters

    def sync_keys(self, host: str) -> dict[str, Any]:
        """Return the cluster file keys that describe Patroni's synchronous mode."""
        dynamic = self._dynamics[host]
        if not dynamic.is_synchronous:
            return {"sync": "off"}
        count = max(1, min(dynamic.synchronous_node_count, _SYNC_STANDBYS_MAX))
        if dynamic.is_quorum:
            return {"sync": "quorum", "sync_strict": dynamic.is_strict, "sync_standbys": count}
        return {"sync": "strict" if dynamic.is_strict else "on", "sync_standbys": count}

    def effective_keys(self) -> dict[str, Any]:
        """Return the keys. If the files themselves list the synchronous standbys, Patroni's own mode stays off."""
        keys = super().effective_keys()
        if keys["sync"] != "off" and not self._dynamics[self.hosts[0]].is_synchronous:
            keys["patroni"]["synchronous_mode"] = False
            keys["postgresql"]["parameters"][STANDBY_NAMES] = stated_standby_names(self.deployment)
        return keys

    def simulated_spec(self) -> ClusterSpec:
        """Return the effective settings for the simulator, with its approximations in ``differences``."""
        return SimulatedFiles(self, self._dynamics[self.hosts[0]]).spec()

    def database_editors(self) -> list[DeployedEditor]:
        """Return the editors to try, in order of preference.

        Editing only the live dynamic configuration is preferred, because no node has to be reloaded.
        """
        if self.deployment.stack.live_settings:
            return [_LiveSettingsEditor(self._patroni), _NodeFilesEditor(self._patroni)]
        return [_NodeFilesEditor(self._patroni)]


class _NodeFilesEditor(DeployedEditor, PatroniEditor):
    """Edits each node's own files, and the dynamic configuration too.

    A cluster-wide key is written to the dynamic configuration unless every node overrides it.
    """

    def __init__(self, patroni: PatroniDeployment) -> None:
        self._patroni = patroni
        sources = (source for service in patroni.services for source in service.config_sources())
        self.files = [source.file for source in sources if source.file]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        """Yield the edits that apply the change.

        A key is set in the file that already defines it. A new key goes into the file that has the key's section.
        """
        dynamic, tags = dynamic_settings(_with_timing(self._patroni, change)), node_tags(change)
        shared: set[Path] = set()
        for service in self._patroni.services:
            overrides = _overrides(self._patroni, service, dynamic)
            shared |= dynamic.keys() - overrides.keys()
            yield from ((setting.file, setting.set_to(dynamic[path])) for path, setting in overrides.items())
            own = node_settings(change) | tags.get(service.host.name, {})
            yield from _edits(self._patroni.members[service.host.name].stated, own)
        yield from _dynamic_edits(self._patroni, {path: dynamic[path] for path in dynamic if path in shared})

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the rollout steps, including the extra timeouts that ``_with_timing`` adds to the diff."""
        return super().follow_up(sources, _with_timing(self._patroni, change))


class _LiveSettingsEditor(DeployedEditor, ShowConfigEditor):
    """Changes the saved output of ``patronictl show-config``."""

    def __init__(self, patroni: PatroniDeployment) -> None:
        self._patroni = patroni
        self.files = [patroni.dynamic.stated.root.file]

    def file_edits(self, change: SettingsChange) -> Iterator[tuple[str, Edit]]:
        """Return the edits that apply the change to the dynamic configuration."""
        return _dynamic_edits(self._patroni, dynamic_settings(_with_timing(self._patroni, change)))

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the rollout steps, including the extra timeouts that ``_with_timing`` adds to the diff."""
        return super().follow_up(sources, _with_timing(self._patroni, change))


def _with_timing(patroni: PatroniDeployment, change: SettingsChange) -> SettingsChange:
    """Extend a change of one Patroni timeout with the effective values of the other timeouts.

    Patroni adjusts ``ttl``, ``loop_wait`` and ``retry_timeout`` if they do not fit together. After the
    change it might adjust them differently, so the adjusted values are written to the files.
    """
    wanted, asked = asdict(timing(change.after)), patroni.dynamic.asked_timing
    if wanted.keys().isdisjoint(change.named("patroni")):
        return change
    stated: dict[Path, JsonValue] = {
        ("patroni", key): wanted[key] for key in wanted if wanted[key] != asked[key]
    }
    return replace(change, settings={**change.settings, **stated})


def _overrides(
    patroni: PatroniDeployment, service: HostService, dynamic: Mapping[Path, JsonValue]
) -> dict[Path, FileSetting]:
    """Return the settings in a node's files, or from ALTER SYSTEM, that override keys of ``dynamic``."""
    section = patroni.members[service.host.name].postgresql(patroni.dynamic)
    overrides = {}
    for path in (path for path in dynamic if path[0] == "postgresql"):
        is_parameter = path[:-1] == PARAMETERS
        setting = patroni.parameters_on(service)[str(path[-1])] if is_parameter else section[dotted(path[1:])]
        is_own = setting.kind == "patroni" and setting.path[:1] == ("postgresql",)
        if setting and (is_own or setting.file.endswith(".auto.conf")):
            overrides[path] = setting
    return overrides


def _dynamic_edits(
    patroni: PatroniDeployment, values: Mapping[Path, JsonValue]
) -> Iterator[tuple[str, Edit]]:
    """Yield the edits that write ``values`` to the dynamic configuration.

    The saved live configuration is edited if there is one. The fallback is ``bootstrap.dcs`` in every node
    that has a ``bootstrap`` section.
    """
    if patroni.stack.live_settings:
        places = [patroni.dynamic.stated]
    else:
        members = (member.stated for member in patroni.members.values())
        places = [member.below("bootstrap.dcs") for member in members if member["bootstrap"]]
    for settings in places:
        yield from _edits(settings, placed(settings.root.value, (), values))


def _edits(settings: FileSettings, values: Mapping[Path, JsonValue]) -> Iterator[tuple[str, Edit]]:
    for path, value in values.items():
        setting = settings[dotted(path)]
        yield setting.file, setting.set_to(value)
