"""Rules for the syntax, names and values of PostgreSQL's parameters, and for where a server takes connections."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.settings import MANIFEST
from outlast._internal.deployment.formats.standby_names import is_valid_list
from outlast._internal.deployment.formats.unknown import is_known, skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.deployment.model.parameter_types import is_newer_than_table, parameter_types
from outlast._internal.deployment.model.parameters import ServerParameters
from outlast._internal.deployment.operators.patroni import PatroniOperatedCluster
from outlast._internal.results.history.duties import TAKES_OVER
from outlast._internal.review.comparing import closest
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import LISTEN_ADDRESS, MISSPELT_KEY, SYNTAX
from outlast._internal.review.subjects import each_node, each_server, each_server_and_monitor

_FORMER_NAMES: Final = ("sort_mem", "vacuum_mem", "ssl_ecdh_curve")
"""Obsolete parameter names that PostgreSQL still accepts as aliases. Source: map_old_guc_names in guc.c."""
_GONE_BEFORE_TABLE: Final = ("unix_socket_directory", "replication_timeout")
"""Parameters that PostgreSQL 9.3 renamed. They are missing from Outlast's parameter table, which starts at 9.3."""


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report lines in PostgreSQL's files that do not parse. One such line keeps the server from starting."""
    managed = (node.files for node in deployment.patroni.nodes)
    for server in (
        *managed,
        *deployment.plain_servers.values(),
        *deployment.monitor_servers,
        *deployment.loose_servers,
    ):
        for at, reason in server.syntax_errors:
            yield Problem(at, {"reason": reason})


@ReviewRule(
    name="unknown-parameter",
    title="PostgreSQL does not know a parameter",
    severity="error",
    summary="{key} is not a known parameter of PostgreSQL{version}",
    consequence="PostgreSQL does not start with an unknown parameter.",
    correction="Rename it to {right}, or remove it.",
    source="postgres -C refuses the file. The names are those of Patroni's validator, compared with pg_settings",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="wal_levl = replica", good="wal_level = replica"
    ),
)
def check_names(deployment: Deployment) -> Iterator[Problem]:
    """Report unknown parameters that reach PostgreSQL. Extensions' names, which have a dot, are skipped."""
    known = parameter_types()
    is_filtered = isinstance(deployment.operated, PatroniOperatedCluster)
    kinds = ("postgresql",) if is_filtered else ("postgresql", MANIFEST)
    for server in deployment.all_parameter_sets:
        for name, at in server.settings.entries.items():
            if at.kind not in kinds or not name.isidentifier() or name in _FORMER_NAMES:
                continue
            if name in _GONE_BEFORE_TABLE and server.is_older_than(10):
                continue
            if name not in known:
                # Only a near match of a known name is certainly a mistake. Any other unknown name may come from a
                # newer version or a vendor's build.
                right = closest(name, known)
                is_near = bool(right) and abs(len(right) - len(name)) < 3
                may_be_older = name in _GONE_BEFORE_TABLE and server.version is None
                is_typo = is_near and not may_be_older and not is_newer_than_table(server.version)
                words = {"version": "", "right": right or "a known one"}
                yield Problem(at, words, at.renamed(right) if is_typo else None, is_typo)
            elif not any(form.applies_to(server.version) for form in known[name]):
                # Outlast's parameter table is not exact about the version that added a parameter. The finding is
                # therefore certain only if the parameter was removed.
                is_removed = any(form.since <= (server.version or 0) for form in known[name])
                words = {"version": f" {server.version}", "right": "its equivalent in this version"}
                yield Problem(at, words, is_certain=is_removed and all(form.until for form in known[name]))


@MISSPELT_KEY
def check_operated_spelling(deployment: Deployment) -> Iterator[Problem]:
    """Report a misspelt parameter in the manifest of an operator that runs Patroni, which drops unknown parameters."""
    if isinstance(deployment.operated, PatroniOperatedCluster):
        known = parameter_types()
        for name, at in deployment.operated.server_parameters.settings.entries.items():
            if name.isidentifier() and name not in known and (right := closest(name, known)):
                yield Problem(at, {"right": right}, is_certain=False)


@ReviewRule(
    name="invalid-parameter",
    title="A parameter has an invalid value",
    severity="error",
    summary="{key} has a value that PostgreSQL does not accept",
    consequence="{effect}",
    correction="Use {expected}.",
    source="postgres -C refuses the file; Patroni's postgresql/validator.py",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="shared_buffers = 1gb", good="shared_buffers = 1GB"
    ),
)
@each_server_and_monitor
def check_values(server: ServerParameters) -> Iterator[Problem]:
    """Report values that have the wrong type for their parameter or are out of range."""
    for name, at in server.settings.entries.items():
        if at and is_known(at) and (expected := _objection(server, name)):
            is_certain = at.kind == "postgresql" and not is_newer_than_table(server.version)
            effect = "Patroni drops or adjusts such a value, or else the server does not start."
            if at.kind == "postgresql":
                effect = "The server does not start with it."
            elif at.kind == MANIFEST:
                effect = "The operator rejects or drops such a value, or else the server does not start."
            yield Problem(at, {"expected": expected, "effect": effect}, is_certain=is_certain)


def _objection(server: ServerParameters, name: str) -> str:
    if name == "synchronous_standby_names" and not server.manager_sets_sync:
        expected = (
            'a list such as ANY 1 (db1, "db-2"), with double quotes around a name that has a hyphen or a dot'
        )
        return "" if is_valid_list(server.string(name)) else expected
    forms = [form for form in parameter_types().get(name, ()) if form.applies_to(server.version)]
    objections = [form.objection(server[name].value) for form in forms]
    return objections[-1] if objections and all(objections) else ""


@LISTEN_ADDRESS
def check_listen_addresses(deployment: Deployment) -> Iterator[Problem]:
    """Report a server that does not listen on the address that its manager connects to.

    Servers under Patroni are skipped, because Patroni sets ``listen_addresses`` itself.
    """
    for node in deployment.nodes:
        with skipping_unknown:
            server = ServerParameters.of(node)
            at, listening = server["listen_addresses"], server.string("listen_addresses")
            if not server.has_patroni and deployment.addresses.excludes(listening or "localhost", node.host):
                # The finding is certain only if the file explicitly sets a loopback address. If the file has no value,
                # the command line may supply one. If it has some other address, NAT may forward the manager's
                # connections to it.
                is_certain = (
                    bool(at) and deployment.addresses.machine(listening or "localhost") == "localhost"
                )
                # The fix is "*". Cloned standbys copy this file, and this host's address would be wrong for them.
                yield Problem(at, {"host": node.host}, at.set_to("*"), is_certain)


@ReviewRule(
    name="server-port",
    title="PostgreSQL and its manager disagree on the port",
    severity="warning",
    summary="PostgreSQL listens on port {listening}, but its manager connects to port {port}",
    consequence="The manager cannot reach this server, unless something forwards that port.",
    correction="Use the same port in both files.",
    source="PostgreSQL manual, port",
    example=RuleExample(cluster="repmgr", files="postgresql.conf", bad="port = 5433", good="port = 5432"),
    needs_restart=True,
)
@each_node
def check_port(node: DatabaseNode) -> Iterator[Problem]:
    """Report a port on which PostgreSQL and its manager disagree. Both files are reported, as either may be wrong."""
    listening = ServerParameters.of(node).number("port")
    if node.port_setting is not None and node.port and listening not in (None, node.port):
        for at in (node.parameters["port"], node.port_setting):
            yield Problem(at, {"listening": listening, "port": node.port})


@ReviewRule(
    name="few-connections",
    title="max_connections is very low",
    severity="warning",
    summary="{key} is only {value}",
    consequence="Clients can use up all connections.",
    correction="Raise it.",
    cost="Each connection takes memory.",
    source="PostgreSQL manual, max_connections",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="max_connections = 10", good="max_connections = 100"
    ),
    needs_restart=True,
)
@each_server
def check_connections(server: ServerParameters) -> Iterator[Problem]:
    """Report a ``max_connections`` below 20, which leaves little room for superusers and monitoring tools."""
    count = server.number("max_connections")
    if count is not None and count < 20:
        yield Problem(server["max_connections"])


@ReviewRule(
    name="read-only",
    title="A server refuses writes by default",
    severity="warning",
    summary="default_transaction_read_only is on",
    consequence="This server refuses writes by default, even as the primary.",
    correction="Remove the setting.",
    source="PostgreSQL manual, default_transaction_read_only",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="default_transaction_read_only = on",
        good="default_transaction_read_only = off",
    ),
    duty=TAKES_OVER,
)
@each_server
def check_read_only(server: ServerParameters) -> Iterator[Problem]:
    """Report ``default_transaction_read_only = on``. A standby does not need it, and a promotion does not clear it."""
    if server.boolean("default_transaction_read_only"):
        yield Problem(server["default_transaction_read_only"])


_SOCKETS: Final = "unix_socket_directories"
_DATA_DIRECTORY: Final = (".", "./")


def _socket_directories(server: ServerParameters) -> list[str]:
    return [directory.strip(' "') for directory in server.string(_SOCKETS).split(",")]


@ReviewRule(
    name="socket-in-data-directory",
    title="The Unix socket is in the data directory",
    severity="warning",
    summary="unix_socket_directories puts the socket in the data directory",
    consequence="pg_rewind can fail on the socket file, and a former primary then does not rejoin.",
    correction="Use a directory outside the data directory, such as /var/run/postgresql.",
    cost="Local clients that use this socket need the new directory.",
    source="pg_rewind's error in a drill, which the cause socket-in-data-directory recognises",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="unix_socket_directories = '.'",
        good="unix_socket_directories = '/var/run/postgresql'",
    ),
    needs_restart=True,
)
@each_server
def check_only_socket(server: ServerParameters) -> Iterator[Problem]:
    """Report a server whose only socket directory is ``.``, which PostgreSQL resolves to the data directory."""
    directories = _socket_directories(server)
    if len(directories) == 1 and directories[0] in _DATA_DIRECTORY:
        yield Problem(server[_SOCKETS], fix=server[_SOCKETS].set_to("/var/run/postgresql"))


@ReviewRule(
    name="extra-socket-in-data-directory",
    title="One of several Unix sockets is in the data directory",
    severity="warning",
    summary="unix_socket_directories puts the socket in the data directory",
    consequence="pg_rewind can fail on the socket file, and a former primary then does not rejoin.",
    correction="Use a directory outside the data directory, such as /var/run/postgresql.",
    cost="Local clients that use this socket need the new directory.",
    source="pg_rewind's error in a drill, which the cause socket-in-data-directory recognises",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="unix_socket_directories = '/var/run/postgresql, .'",
        good="unix_socket_directories = '/var/run/postgresql'",
    ),
    needs_restart=True,
)
@each_server
def check_extra_socket(server: ServerParameters) -> Iterator[Problem]:
    """Report ``.`` among several socket directories.

    No fix is offered, because replacing the list would remove directories that clients may rely on.
    """
    directories = _socket_directories(server)
    if len(directories) > 1 and any(directory in _DATA_DIRECTORY for directory in directories):
        yield Problem(server[_SOCKETS])
