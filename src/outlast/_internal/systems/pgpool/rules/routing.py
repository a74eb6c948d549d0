"""Review rules for pgpool.conf: misspelt settings, the listen address, the backends and how queries are routed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.standby_names import StandbyNames, standby_names
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.conf_files import assignments
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgpool import PgpoolBackend, PgpoolInstance
from outlast._internal.results.history.duties import SERVES
from outlast._internal.review.comparing import misspelt, repeated
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import MISSPELT_KEY
from outlast._internal.review.subjects import each_pgpool, known_to

_VITAL_KEYS: Final = (
    "failover_command",
    "follow_primary_command",
    "health_check_period",
    "health_check_user",
    "health_check_timeout",
    "health_check_max_retries",
    "sr_check_user",
    "use_watchdog",
    "delegate_IP",
    "delegate_ip",
)
_MODES_WITHOUT_PRIMARY: Final = {
    "raw": "sends everything to the first server that is up, which can be a standby",
    "native_replication": "sends each write to every server, and a standby refuses it",
    "snapshot_isolation": "sends each write to every server, and a standby refuses it",
}


@MISSPELT_KEY
@each_pgpool
def check_spelling(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report a key that looks like a misspelt failover setting. Pgpool-II ignores unknown keys."""
    yield from misspelt(pgpool.settings, _VITAL_KEYS)


@ReviewRule(
    name="pgpool-same-backend",
    title="Two backends of Pgpool-II are the same server",
    severity="error",
    summary="{key} and its port name {value}, as in {other}",
    consequence="Pgpool-II takes one server for two, so it can fail over to the server that has just failed.",
    correction="Give each backend the host and port of its own server, or remove this backend's settings.",
    source='Pgpool-II manual, "Backend Settings"; pgpool -f FILE reload does not compare the backends',
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="backend_hostname2 = '10.0.0.2'",
        good="backend_hostname2 = '10.0.0.3'",
    ),
)
def check_backends_differ(deployment: Deployment) -> Iterator[Problem]:
    """Report two backends with the same host and port."""
    for pgpool in deployment.pgpools:
        yield from repeated(
            replace(backend["backend_hostname"], value=f"{host}:{backend.port}")
            for backend in known_to(lambda backend: backend.host and backend.has_known_port, pgpool.backends)
            if (host := deployment.addresses.machine(backend.host))
        )


@ReviewRule(
    name="pgpool-backend-without-host",
    title="A backend of Pgpool-II has no host",
    severity="error",
    summary="backend_port{number} has no backend_hostname{number}{cause}",
    consequence="Pgpool-II looks for that backend at its own host's Unix socket, and misses a server on another host.",
    correction="Give each server its own number, and set backend_hostname{number}.",
    source="pcp_node_info with Pgpool-II 4.3: the last line for a key counts, and the default host is the local socket",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="backend_hostname1 = '10.0.0.3'",
        good="backend_hostname2 = '10.0.0.3'",
        given=[("pgpool.conf", "", "backend_port2 = 5432")],
    ),
)
def check_backend_hosts(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``backend_port`` without a matching ``backend_hostname``.

    Without a host name, Pgpool-II uses the local Unix socket, which the user may intend. The finding is therefore
    uncertain, unless the file sets another ``backend_hostname`` twice, to different hosts. That suggests a mistyped
    backend number.
    """
    for service, pgpool in zip(deployment.configured("pgpool"), deployment.pgpools, strict=True):
        for number, port in pgpool.numbered("backend_port").items():
            key = f"backend_hostname{number}"
            if pgpool[key] or not pgpool.backends or port.number(0) == 0:
                continue
            rivals = _rival_hosts(assignments(service.host, "pgpool", service.config), port.file)
            if not rivals:
                yield Problem(port, {"number": number, "cause": ""}, is_certain=False)
                continue
            distances = [abs((at.line or 0) - (port.line or 0)) for at in rivals]
            meant = rivals[distances.index(min(distances))]
            words = {"number": number, "cause": f", and {meant.key} is set more than once"}
            yield Problem(meant, words, meant.renamed(key), is_certain=pgpool[key].is_certain)


def _rival_hosts(lines: Sequence[FileSetting], file: str) -> list[FileSetting]:
    """Return the lines of a file that assign different hosts to the same backend.

    ``localhost`` is ignored, because it is the value in Pgpool-II's sample file.
    """
    hosts = [
        at
        for at in lines
        if at.file == file and at.key.startswith("backend_hostname") and at.text not in ("", "localhost")
    ]
    return [at for at in hosts if any(other.key == at.key and other.text != at.text for other in hosts)]


@ReviewRule(
    name="pgpool-missing-backend",
    title="Pgpool-II does not list every server",
    severity="warning",
    summary="backend_hostname is set for only {count} of the servers",
    consequence="Clients cannot write while another one is the primary.",
    correction="List every server that can be promoted.",
    source="Pgpool-II's pgpool_main.c, find_primary_node, which asks only the listed servers",
    example=RuleExample(
        cluster="repmgr",
        files="pgpool.conf",
        bad="# backend_hostname2 = '10.0.0.3'",
        good="backend_hostname2 = '10.0.0.3'",
        given=[("pgpool.conf", "", "backend_hostname0 = '10.0.0.1'\nbackend_hostname1 = '10.0.0.2'")],
    ),
    duty=SERVES,
)
def check_all_backends(deployment: Deployment) -> Iterator[Problem]:
    """Report a pgpool.conf that lists fewer backends than the cluster has nodes that can become the primary.

    repmgr witnesses and repmgr nodes with priority 0 are never promoted, so they need not be listed.
    """
    never_primary = sum(node.is_witness or node.number("priority") <= 0 for node in deployment.repmgr_nodes)
    for pgpool in deployment.pgpools:
        if len(pgpool.backends) < deployment.node_count - never_primary and not pgpool.follows_endpoint:
            yield Problem(pgpool["backend_hostname0"], {"count": len(pgpool.backends)})


@ReviewRule(
    name="pgpool-listen",
    title="Pgpool-II listens only locally",
    severity="warning",
    summary="listen_addresses is {value}",
    consequence="Clients on other hosts cannot reach Pgpool-II.",
    correction="Set it to '*', unless all clients are local.",
    source="Pgpool-II's pool_config_variables.c, in which the default is localhost",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="listen_addresses = 'localhost'",
        good="listen_addresses = '*'",
    ),
    duty=SERVES,
)
def check_listener(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``listen_addresses`` that is only localhost, or empty, which leaves only the Unix socket."""
    for pgpool in deployment.pgpools:
        with skipping_unknown:
            addresses = pgpool.value("listen_addresses").replace(",", " ").split()
            if all(deployment.addresses.machine(address) == "localhost" for address in addresses):
                yield Problem(pgpool["listen_addresses"])


@ReviewRule(
    name="pgpool-mode",
    title="Pgpool-II does not look for the primary",
    severity="warning",
    summary="backend_clustering_mode is {value}",
    consequence="In this mode, Pgpool-II {effect}.",
    correction="If the servers use streaming replication, set it to streaming_replication.",
    source="Pgpool-II's pgpool_main.c, find_primary_node",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="backend_clustering_mode = 'raw'",
        good="backend_clustering_mode = 'streaming_replication'",
    ),
)
@each_pgpool
def check_mode(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report a clustering mode that does not look for the primary, if there are several backends."""
    mode = pgpool["backend_clustering_mode"]
    if mode.word in _MODES_WITHOUT_PRIMARY and len(pgpool.backends) > 1:
        yield Problem(mode, {"effect": _MODES_WITHOUT_PRIMARY[mode.word]})


@ReviewRule(
    name="pgpool-stale-reads",
    title="Reads through Pgpool-II can miss committed writes",
    severity="warning",
    summary="load_balance_mode is on, but commits do not wait until the standbys have applied them",
    consequence="A client can miss a row that it has just committed. delay_threshold only bounds the lag, and "
    "disable_load_balance_on_write protects only the same connection.",
    correction="If the application must read its own writes, turn it off. Or make every standby synchronous, with "
    "synchronous_commit = remote_apply.",
    cost="The primary then serves all reads, or else every commit waits for the slowest standby.",
    source="Pgpool-II's pool_pg_utils.c, select_load_balancing_node; pgpool2#119",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="load_balance_mode = on",
        good="load_balance_mode = off",
        given=[("pgpool.conf", "", "backend_weight0 = 1\nbackend_weight1 = 1")],
    ),
)
def check_load_balancing(deployment: Deployment) -> Iterator[Problem]:
    """Report load balancing that can serve stale reads, unless ``remote_apply`` covers the standbys that serve them.

    The finding needs at least two backends with a weight above 0.
    """
    awaited = list(_applying_standbys(deployment))
    for pgpool in deployment.pgpools:
        if any(_covers_readers(standbys, pgpool.backends) for standbys in awaited):
            continue
        readers = [backend for backend in pgpool.backends if backend.has_weight]
        if pgpool.uses_streaming and pgpool.is_on("load_balance_mode") and len(readers) > 1:
            yield Problem(pgpool["load_balance_mode"])


def _applying_standbys(deployment: Deployment) -> Iterator[StandbyNames]:
    """Yield the standbys that must apply a commit, for each server that uses ``remote_apply``."""
    for server in deployment.parameter_sets:
        if server.choice("synchronous_commit") != "remote_apply":
            continue
        if server.manager_sets_sync:
            counts = (dynamic.synchronous_node_count for dynamic in deployment.patroni.reviewed_dynamics)
            yield StandbyNames(quorum=False, count=min(counts, default=1), names=("*",))
        else:
            yield standby_names(server.string("synchronous_standby_names"))


def _covers_readers(standbys: StandbyNames, backends: Sequence[PgpoolBackend]) -> bool:
    """Return whether a commit waits for all the backends that serve reads, except one, which is the primary."""
    if standbys.count >= len(backends) - 1:
        return True
    if standbys.count < len(standbys.names):
        return False
    names = {name.lower() for name in standbys.names}
    readers = [backend["backend_application_name"].text.lower() for backend in backends if backend.has_weight]
    return sum(reader not in names for reader in readers) <= 1
