"""Review rules for how repmgr's nodes identify and reach each other, and for what repmgr needs from PostgreSQL."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from outlast._internal.deployment.formats.conf_units import as_number
from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.conf_files import missing_optional_includes, syntax_errors
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.review.comparing import misspelt, repeated
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import DUPLICATE_IDENTITY, MISSPELT_KEY, SYNTAX
from outlast._internal.review.subjects import each_repmgr

_VITAL_KEYS: Final = (
    "node_id",
    "node_name",
    "conninfo",
    "data_directory",
    "failover",
    "priority",
    "location",
    "promote_command",
    "follow_command",
    "reconnect_attempts",
    "reconnect_interval",
    "use_replication_slots",
    "primary_visibility_consensus",
    "child_nodes_disconnect_command",
    "failover_validation_command",
)
_LITTLE_WAL_MB: Final = 100


def _with_parameters(deployment: Deployment) -> Iterator[tuple[RepmgrNode, FileSettings]]:
    """Yield each node with its PostgreSQL parameters, if these are in the reviewed files. Witnesses are skipped."""
    for node in deployment.repmgr_nodes:
        if not node.is_witness and (server := deployment.plain_servers.get(node.settings.host)):
            yield node, server.parameters


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report syntax errors in repmgr.conf, unless repmgr is known to be older than version 5.

    repmgr 4 was lenient, but repmgr 5 uses PostgreSQL's strict parser. If the repmgr version is unknown, the finding is
    still certain on PostgreSQL 12 and later, because those versions require repmgr 5.
    """
    for service, node in zip(deployment.configured("repmgrd"), deployment.repmgr_nodes, strict=True):
        if node.is_older_than("5"):
            continue
        for at, reason in syntax_errors(service.host, "repmgr", service.config):
            if at:
                yield Problem(at, {"reason": f"{reason} (since repmgr 5)"}, is_certain=node.is_since_5)
            else:  # an error such as an unclosed quote, which is a mistake in any repmgr release
                yield Problem(at, {"reason": reason})
        if node.is_older_than("5.2"):  # it has no include directives, and only warns of an unknown setting
            continue
        for at in missing_optional_includes(service.host, "repmgr", service.config):
            reason = "repmgr treats a missing file as an error even here, and your files lack this one"
            yield Problem(at, {"reason": reason}, is_certain=False)


@MISSPELT_KEY
@each_repmgr
def check_spelling(node: RepmgrNode) -> Iterator[Problem]:
    """Report misspellings of important settings. repmgr logs an unknown setting and otherwise ignores it."""
    yield from misspelt(node.settings, _VITAL_KEYS)


@DUPLICATE_IDENTITY
def check_identities(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``node_id`` or ``node_name`` that more than one node uses."""
    for key in ("node_id", "node_name"):
        yield from repeated(node[key] for node in deployment.repmgr_nodes)


@ReviewRule(
    name="repmgr-shared-address",
    title="Two nodes have the same conninfo",
    severity="error",
    summary="conninfo has the same host and port as in {other}",
    consequence="Connections that are meant for one node reach the other.",
    correction="Use each node's own address.",
    source="repmgr's repmgrd-physical.c, do_election, which connects with each node's registered conninfo",
    example=RuleExample(
        cluster="repmgr by host",
        files="db3/etc/repmgr.conf",
        bad="conninfo='host=10.0.0.2 user=repmgr",
        good="conninfo='host=10.0.0.3 user=repmgr",
    ),
    compares_files=True,
)
def check_addresses(deployment: Deployment) -> Iterator[Problem]:
    """Report nodes whose ``conninfo`` has the same host and port. Other nodes use ``conninfo`` to reach a node."""
    endpoints = []
    for node in deployment.repmgr_nodes:
        host = deployment.addresses.machine(node.login["host"])
        if host not in ("", "localhost") and node.port:
            endpoints.append(replace(node["conninfo"], value=f"{host}:{node.port}"))
    yield from repeated(endpoints)


@ReviewRule(
    name="repmgr-local-conninfo",
    title="conninfo names a local address",
    severity="warning",
    summary="conninfo names a local address",
    consequence="Nodes on other hosts connect to themselves instead of this node.",
    correction="Use an address that the other nodes can reach.",
    source="repmgr's repmgrd-physical.c, do_election, which connects with each node's registered conninfo",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr3.conf",
        bad="conninfo='host=localhost user=repmgr",
        good="conninfo='host=10.0.0.3 user=repmgr",
    ),
)
def check_remote_conninfo(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``conninfo`` that names localhost, a socket directory or no host.

    Without a host, libpq uses a Unix socket.
    """
    for node in deployment.repmgr_nodes:
        host = node.connection.get("hostaddr") or node.login["host"]
        lacks_host = not host and bool(node.connection) and "service" not in node.connection
        if lacks_host or host.startswith("/") or deployment.addresses.machine(host) == "localhost":
            yield Problem(node["conninfo"])


@ReviewRule(
    name="repmgr-connect-timeout",
    title="conninfo has no connect_timeout",
    severity="warning",
    summary="conninfo has no connect_timeout",
    consequence="repmgrd's check of a dead host waits until TCP gives up, which delays a failover.",
    correction="Add connect_timeout=2.",
    source="repmgr's dbutils.c: is_server_available passes conninfo to PQping without a timeout of its own",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr3.conf",
        bad="conninfo='host=10.0.0.3 user=repmgr'",
        good="conninfo='host=10.0.0.3 user=repmgr connect_timeout=2'",
    ),
)
@each_repmgr
def check_connect_timeout(node: RepmgrNode) -> Iterator[Problem]:
    """Report a ``conninfo`` without ``connect_timeout``, on a data node with automatic failover.

    The primary's ``conninfo`` matters too, because the standbys use it to ping the primary.
    """
    if not node["conninfo"].text or "connect_timeout" in node.misspelt_keywords.values():
        return  # other rules report a missing conninfo or a misspelt keyword
    if node.is_automatic and not node.is_witness and node.connect_timeout_s is None:
        yield Problem(node["conninfo"])


@ReviewRule(
    name="repmgr-data-directory",
    title="repmgr and PostgreSQL name different data directories",
    severity="warning",
    summary="data_directory differs from that in {other}",
    consequence="Unless one is a link to the other, repmgr cannot clone or rejoin this node.",
    correction="Use the same directory in both files.",
    source="repmgr's repmgr-action-node.c, do_node_check_data_directory",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr*.conf",
        bad="data_directory='/srv/old'",
        good="data_directory='/srv/data'",
        given=[("postgresql.conf", "", "data_directory = '/srv/data'")],
    ),
)
def check_data_directory(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``data_directory`` that differs between repmgr.conf and the PostgreSQL configuration."""
    for node, parameters in _with_parameters(deployment):
        with skipping_unknown:
            own, servers = node["data_directory"], parameters["data_directory"]
            if own and servers and posixpath.normpath(own.text) != posixpath.normpath(servers.text):
                yield Problem(own, {"other": servers.file})


@ReviewRule(
    name="repmgr-library",
    title="PostgreSQL does not load repmgr's library",
    severity="error",
    summary="shared_preload_libraries does not include repmgr",
    consequence="repmgrd does not start.",
    correction="Add repmgr to it.",
    source='repmgr\'s repmgrd.c, "unable to write to shared memory"',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="shared_preload_libraries = 'pg_stat_statements'",
        good="shared_preload_libraries = 'pg_stat_statements,repmgr'",
        replaces="shared_preload_libraries = 'repmgr'",
    ),
    needs_restart=True,
    compares_files=True,
)
def check_library(deployment: Deployment) -> Iterator[Problem]:
    """Report a server whose ``shared_preload_libraries`` lacks repmgr.

    The problem is uncertain if the setting is absent, or if the node is never promoted automatically and so may not run
    repmgrd.
    """
    for node, parameters in _with_parameters(deployment):
        with skipping_unknown:
            libraries = parameters["shared_preload_libraries"]
            if (libraries or node.is_automatic) and not re.search(r"\brepmgr(_funcs)?\b", libraries.text):
                fix = libraries.set_to(f"{libraries.text},repmgr".lstrip(","))
                yield Problem(libraries, fix=fix, is_certain=bool(libraries) and node.may_lead)


@ReviewRule(
    name="repmgr-no-slots",
    title="repmgr uses replication slots, and PostgreSQL has none",
    severity="error",
    summary="max_replication_slots is 0, but use_replication_slots is on in repmgr.conf",
    consequence="repmgr cannot create a slot on this node, so no standby can be cloned from it or follow it.",
    correction="Set max_replication_slots to 10.",
    source="repmgr's repmgr-action-standby.c, check_upstream_config; pg_create_physical_replication_slot",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="max_replication_slots = 0",
        good="max_replication_slots = 10",
        given=[("repmgr*.conf", "", "use_replication_slots=yes")],
    ),
    needs_restart=True,
    compares_files=True,
)
def check_slots_exist(deployment: Deployment) -> Iterator[Problem]:
    """Report ``max_replication_slots = 0`` with ``use_replication_slots`` on. repmgr needs a slot for each standby."""
    for node, parameters in _with_parameters(deployment):
        with skipping_unknown:
            slots = parameters["max_replication_slots"]
            if node.is_on("use_replication_slots") and slots.text == "0":
                yield Problem(
                    slots, fix=slots.set_to(10), is_certain=node["use_replication_slots"].is_certain
                )


@ReviewRule(
    name="repmgr-no-wal-kept",
    title="Nothing keeps the WAL that an absent standby needs",
    severity="warning",
    summary="wal_keep_size is {value}, use_replication_slots is off, and there is no restore_command",
    consequence="Even a short absence can leave a standby without the WAL that it needs.",
    correction="Raise wal_keep_size, use replication slots, or restore WAL from an archive.",
    cost="The primary's disk must hold that WAL. A slot keeps it without limit, unless max_slot_wal_keep_size is set.",
    source="repmgr's repmgr-action-standby.c, check_upstream_config and create_recovery_file",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="wal_keep_size = 0", good="wal_keep_size = 1GB"
    ),
)
def check_wal_is_kept(deployment: Deployment) -> Iterator[Problem]:
    """Report a node that has a small ``wal_keep_size``, no replication slots and no ``restore_command``.

    A ``restore_command`` in repmgr.conf also counts, because repmgr copies it to each standby that it sets
    up.
    """
    for node, parameters in _with_parameters(deployment):
        with skipping_unknown:
            has_archive = node["restore_command"].text or parameters["restore_command"].text
            has_slot = node["use_replication_slots"].is_on or parameters["primary_slot_name"].text
            kept_mb = as_number(parameters["wal_keep_size"].text or 0, "MB")
            keeps_little = kept_mb is not None and kept_mb < _LITTLE_WAL_MB
            if keeps_little and not (has_archive or has_slot or parameters["wal_keep_segments"].number(0)):
                yield Problem(parameters["wal_keep_size"])
