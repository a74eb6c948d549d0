"""Reads an attached cluster's configuration, to reproduce that cluster in a lab.

This never changes the cluster, whatever permissions the user has given.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import tempfile
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

import psycopg
from psycopg.conninfo import make_conninfo

from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.config.importers.importer import Importer
from outlast._internal.base.config.importers.registry import IMPORTERS
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.docker import compose
from outlast._internal.places.attached.attachment import unrecorded
from outlast._internal.places.attached.compose import passwords
from outlast._internal.places.attached.guarded import AttachedCluster
from outlast._internal.places.attached.live_configuration import LiveConfiguration, LiveNode
from outlast._internal.places.attached.managers import (
    ATTACHMENTS,
    LOOK_TIMEOUT_S,
    NO_MANAGER,
    SwitchoverAttachment,
)
from outlast._internal.places.attached.spec import AttachedSpec
from outlast._internal.postgres.servers.inspection import Survey
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.postgres.servers.views import Connection, fetch_within
from outlast._internal.translate.draft import DEFINITE, Draft, DraftNode, cluster_name
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.hba import compare_hba
from outlast._internal.translate.options import setting_option
from outlast._internal.translate.postgres import take_parameters, take_version
from outlast._internal.translate.synchronous import take_standby_names, take_sync
from outlast._internal.translate.topology import compare_placement

PARAMETERS: Final = (
    *("fsync", "full_page_writes", "wal_level", "wal_log_hints", "wal_writer_delay", "commit_delay"),
    *("wal_keep_size", "wal_keep_segments", "max_slot_wal_keep_size", "max_wal_size", "checkpoint_timeout"),
    *("wal_sender_timeout", "wal_receiver_timeout", "wal_receiver_status_interval", "restart_after_crash"),
    *("wal_retrieve_retry_interval", "hot_standby_feedback", "max_standby_streaming_delay"),
)
"""The PostgreSQL parameters that are copied because they affect downtime or data loss.

They are listed by name, so that no address, command or secret is copied.
"""
_DURABILITY: Final = ("synchronous_commit", "fsync", "full_page_writes")
_QUERY: Final = (
    f"SELECT name, current_setting(name) FROM pg_settings WHERE name = ANY('{{{','.join(PARAMETERS)}}}')"
)
_REPLACED: Final = (
    *("name", "sync", "sync_strict", "sync_standbys", "fsync", "checksums", "version", "production_version"),
    *("postgresql", "ports", "subnet", "environment"),
)
"""The keys for which the running cluster overrides any configuration files that are imported with it."""
_TRACE: Final = 6
"""The evidence score of a cluster manager that was only inferred (see ``LiveConfiguration.is_certain``).

It is below ``DEFINITE``, so a manager whose own configuration was read takes precedence.
"""


@dataclass(frozen=True, slots=True)
class LiveImporter:
    """Imports a running cluster's configuration into a ``Draft``, the cluster description that is being built.

    It runs after the importers of the user's files, so those files only supply what the cluster does not
    report.

    Attributes:
        surveys: A snapshot of each server's state, by node name. It is None for a node that did not respond.
        parameters: The primary's values of ``PARAMETERS``.
    """

    attached: AttachedSpec
    live: LiveConfiguration
    surveys: Mapping[str, Survey | None]
    primary: str
    parameters: Mapping[str, str]
    name = "attached"
    rank = 10_000

    def fits(self, source: Source) -> bool:
        """Return False: this importer reads no files."""
        return False

    def read(self, source: Source, draft: Draft) -> None:
        """Override the node and server settings from the files with those of the running cluster."""
        at, live, survey = At(source.file, None, ""), self.live, self.surveys[self.primary]
        assert survey is not None
        for path in [*draft.settings, *draft.defaults]:
            if path[0] in _REPLACED or path in live.settings:
                draft.retract(path, "overridden by the running cluster's setting", harmless=True)
        draft.take(at, ("name",), cluster_name(self.attached.name))
        self._take_manager(draft, at)
        compare_placement(draft)  # must run while the nodes still have the addresses from the files
        compare_hba(draft, at)
        has_rules, draft.hba, draft.logins = bool(draft.hba), [], []
        self._take_nodes(draft, at)
        self._take_sync(draft, at, survey.settings.get("synchronous_standby_names", ""))
        commit = survey.settings.get("synchronous_commit", "on")
        take_parameters(draft, {**self.parameters, "synchronous_commit": commit}, lambda _: at)
        draft.take(at, ("checksums",), survey.settings.get("data_checksums") != "off")
        version = re.match(r"\d+(\.\d+)?", survey.version)
        take_version(draft, version and version[0], at)
        for path, value in live.settings.items():
            draft.take(at, path, value)
        for kind in live.services:
            draft.service(kind, kind, at)
        if not has_rules:
            yours = "the servers' pg_hba rules, scripts and placement cannot be read remotely"
            draft.differ(at, yours, "the lab supplies its own; add the nodes' configuration files")
        for text in (*live.warnings, *self._differences(survey)):
            draft.warn(at, text)
        for path, text in live.unseen.items():
            is_stated = any(key[: len(path)] == path for key in draft.settings) or (
                path == ("dcs",) and draft.dcs
            )
            if not is_stated and not setting_option(draft, path):
                draft.warn(at, text)
        if "haproxy" not in dict(draft.services.values()) and not setting_option(draft, ("services",)):
            draft.warn(
                at,
                "no proxy was imported; if clients connect through one, add its haproxy.cfg or pgbouncer.ini",
                harmless=True,
            )

    def _take_manager(self, draft: Draft, at: At) -> None:
        if self.live.system:
            draft.claim(self.live.system, DEFINITE if self.live.is_certain else _TRACE, at)
        elif self.attached.manager_name != NO_MANAGER:
            draft.unsupported_manager(self.attached.manager_name, at)
        elif not draft.claims:
            draft.claim("streaming", 1, at)
            draft.assume(
                Fact.MANAGER, "no cluster manager was detected on the servers; specify one with --system"
            )

    def _take_nodes(self, draft: Draft, at: At) -> None:
        draft.nodes.clear()
        draft.without_servers = None
        draft.dcs = {f"etcd-{n}:2379": at for n in range(len(draft.dcs) or len(self.attached.dcs))}
        for name in dict.fromkeys([self.primary, *self.surveys, *self.live.nodes]):
            node = self.live.nodes.get(name, LiveNode())
            role = "primary" if name == self.primary else "read-only" if node.is_read_only else None
            draft.nodes.append(DraftNode(name, at, role=role, priority=node.priority, tags=dict(node.tags)))
        for fact in (Fact.NODES, Fact.ROLES):
            draft.evidence.pop(fact, None)
        if len(draft.nodes) == 1 and draft.options.nodes is None:
            # Fix the node count at 1. One node's configuration file may be a part of a larger cluster, but the
            # running cluster is known to have only this node.
            draft.options = replace(draft.options, nodes=1)

    def _take_sync(self, draft: Draft, at: At, names: str) -> None:
        policy = self.live.sync
        if policy is not None and policy.mode != "off" and policy.standbys:
            take_sync(draft, at, policy.mode, count=policy.standbys, strict=policy.strict)
        elif names.strip():
            take_standby_names(draft, at, names)
            if policy is not None:
                draft.warn(
                    at,
                    "synchronous_standby_names is set manually, so your cluster manager may promote a standby that "
                    "is missing committed transactions. In the lab the cluster manager maintains this setting, "
                    "which is safer",
                )
        else:
            take_sync(draft, at, "off")

    def _differences(self, primary: Survey) -> list[str]:
        """Return warnings about what the lab does not reproduce. The lab gives all servers the primary's settings.

        The warnings cover unreachable and delayed standbys, and durability settings that differ by server, role or
        database.
        """
        found = []
        for name, survey in self.surveys.items():
            if survey is None:
                found.append(f"{name} is unreachable, but will be a healthy node in the lab")
                continue
            if other := [key for key in _DURABILITY if survey.settings.get(key) != primary.settings.get(key)]:
                found.append(
                    f"{name} differs from the primary in {', '.join(other)}; the lab uses the primary's settings"
                )
            if survey.settings.get("recovery_min_apply_delay", "0") != "0":
                found.append(f"{name} sets recovery_min_apply_delay, but the lab has no delayed standbys")
        if primary.own_commit:
            found.append(
                "some roles or databases override synchronous_commit; the lab uses the value of the attached user"
            )
        return found


async def live_readers(attached: AttachedSpec, file: str) -> list[tuple[Importer, Source]]:
    """Return the importers and sources with which ``import_files`` reads a running cluster.

    Raises ClusterError if the primary or the manager does not respond, or is not the one that was attached.

    Args:
        file: The name to use for the cluster in messages.
    """
    async with _with_passwords(replace(attached, allow=())) as reachable:
        cluster = unrecorded(reachable)
        try:
            importer = await _observed(cluster)
        except (OSError, psycopg.Error) as error:
            raise ClusterError(
                f"cannot read the configuration of {attached.name}: {one_line(error)}",
                hint="check the cluster with outlast doctor --lab, or pass its configuration files instead",
            ) from error
    documents = [(IMPORTERS[name], Source(file, text)) for name, text in importer.live.documents.items()]
    return [*documents, (importer, Source(file, ""))]


@contextlib.asynccontextmanager
async def _with_passwords(attached: AttachedSpec) -> AsyncIterator[AttachedSpec]:
    """Yield the spec with a temporary passfile for a Compose project, whose passwords are in its containers."""
    if not attached.compose or "passfile" in attached.connection:
        yield attached
        return
    entries = passwords(await asyncio.to_thread(compose.containers, attached.compose))
    with tempfile.NamedTemporaryFile("w", prefix="outlast-") as file:
        file.write(entries)
        file.flush()
        own = {"passfile": file.name} if entries else {}
        monitor = attached.monitor and make_conninfo(attached.monitor, **own)
        yield replace(attached, connection={**attached.connection, **own}, monitor=monitor)


async def _observed(cluster: AttachedCluster) -> LiveImporter:
    attached, seen = cluster.attached, await cluster.look()
    if all(server.survey is None for server in seen):
        errors = "; ".join(f"{server.name}: {server.error}" for server in seen)
        raise ClusterError(
            f"cannot connect to any server of {attached.name}: {errors}", hint=attached.no_answer_hint
        )
    await cluster.verify([server.name for server in seen if server.survey])
    primary = await cluster.primary()
    if primary is None or all(server.survey is None for server in seen if server.name == primary):
        raise ClusterError(
            f"cannot read the settings of {attached.name}: no primary is reachable",
            hint="try again when the cluster is healthy, or pass its configuration files instead",
        )
    live = LiveConfiguration()
    async with await cluster.connect(primary, timeout_s=scaled(LOOK_TIMEOUT_S)) as connection:
        parameters = dict(await fetch_within(connection, _QUERY, scaled(LOOK_TIMEOUT_S)))
        if attached.attachment is not None:
            await attached.attachment.read_configuration(cluster.reached().access, connection, live)
        elif attached.manager_name == NO_MANAGER:
            await _find_manager(cluster.reached(), connection, live)
    return LiveImporter(attached, live, {server.name: server.survey for server in seen}, primary, parameters)


async def _find_manager(attached: AttachedSpec, connection: Connection, live: LiveConfiguration) -> None:
    """Look for a cluster manager when the cluster was attached without one.

    A proxy that handles failovers, such as Pgpool-II, is recorded in ``live`` unless another manager was found.
    Raises ClusterError if the servers show signs of a manager that performs switchovers. The user should then attach
    the cluster again, with that manager.
    """
    for attachment in ATTACHMENTS.values():
        if not isinstance(attachment, SwitchoverAttachment):
            await attachment.read_configuration(attached.access, connection, live)
        elif attachment.sign and await fetch_within(connection, attachment.sign, scaled(LOOK_TIMEOUT_S)):
            raise ClusterError(
                f"{attached.name} appears to be managed by {attachment.name}, but was attached without a cluster "
                "manager",
                hint=f"attach it again and {attachment.how_to_reach}, or pass its configuration files instead",
            )
