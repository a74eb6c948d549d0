"""A cluster's configuration as its own programs read it: patroni.yml, haproxy.cfg, pgbouncer.ini, pgpool.conf.

What a lab runs with, for machines of a person's own: folders are Debian's, and no password is in any file.
"""

from __future__ import annotations

import io
from collections.abc import Mapping
from typing import Final

from ruamel.yaml import YAML
from ruamel.yaml.scalarstring import SingleQuotedScalarString

from outlast.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast.errors import UnavailableError
from outlast.plugins.etcd.member import CLIENT_PORT
from outlast.plugins.etcd.section import etcd_options
from outlast.plugins.patroni import settings as patroni
from outlast.plugins.pgpool import settings as pgpool
from outlast.plugins.pgpool.releases import Release, release_of, renamed
from outlast.plugins.postgres.routes.haproxy import config_text
from outlast.plugins.postgres.routes.pgbouncer import pgbouncer_config
from outlast.plugins.postgres.servers.seed import SUPERUSER
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT, REPLICATOR, hba_lines
from outlast.routes.base import services_of
from outlast.systems.base import HealthCheck, Role

DATA_DIR: Final = "/var/lib/postgresql/data"
ETCD_FILE: Final = "etcd.env"
USERLIST: Final = "/etc/pgbouncer/userlist.txt"
_PASSWORDS: Final = "PATRONI_SUPERUSER_PASSWORD, PATRONI_REPLICATION_PASSWORD and PATRONI_RESTAPI_PASSWORD"
_SWITCHES: Final = ("on", "off", "yes", "no", "y", "n", "true", "false")
_COMMANDS: Final = ("failover_command", "follow_primary_command")


def configurations(
    spec: ClusterSpec, patroni_defaults: Mapping[str, object] | None = None, *, metrics: bool = False
) -> dict[str, str]:
    """Return a cluster's files by name. patroni_defaults: what a patroni.yml has unless the cluster says otherwise.
    metrics: whether HAProxy answers Prometheus, which not every build of it can.

    Raises UnavailableError when its programs have none that we write.
    """
    if spec.tls:
        raise UnavailableError(
            "tls=on cannot be exported: its certificates belong to a lab", hint="--set tls=off"
        )
    if spec.standby_cluster:
        raise UnavailableError("a standby cluster cannot be exported", hint="export each site as a cluster")
    files = {}
    if spec.system == "patroni":
        files = {
            f"{node.name}.patroni.yml": _patroni_yml(spec, node, patroni_defaults or {})
            for node in spec.nodes
        }
    if options := etcd_options(spec.etcd):
        variables = (f"ETCD_{name.upper().replace('-', '_')}={value}\n" for name, value in options.items())
        files[ETCD_FILE] = "# Add these to the environment of every etcd member.\n" + "".join(variables)
    if spec.system == "pgpool" and pgpool.balancers(spec):
        note = f"# A lab's own {' and '.join(_COMMANDS)} run inside the lab only: put yours here."
        files["pgpool.conf"] = f"{note}\n{pgpool_conf(spec, {})}"
    for at, service in enumerate(services_of(spec, "haproxy")):
        files[f"{_prefix(spec, service)}haproxy.cfg"] = _haproxy_cfg(spec, at, metrics=metrics)
    for service in services_of(spec, "pgbouncer"):
        text = pgbouncer_config(spec, service, USERLIST)
        files[f"{_prefix(spec, service)}pgbouncer.ini"] = f"; Passwords of the users: {USERLIST}.\n{text}"
    if not files:
        raise UnavailableError(
            f"{spec.system} has no file to write",
            hint="patroni and pgpool have, and the services haproxy and pgbouncer",
        )
    return files


def _prefix(spec: ClusterSpec, service: ServiceSpec) -> str:
    return "" if len(services_of(spec, service.kind)) == 1 else f"{service.name}."


def _patroni_yml(spec: ClusterSpec, node: NodeSpec, defaults: Mapping[str, object]) -> str:
    document: dict[str, object] = {
        "scope": spec.name,
        "name": node.name,
        "restapi": {
            "listen": f"{node.address}:{patroni.REST_PORT}",
            "connect_address": f"{node.address}:{patroni.REST_PORT}",
            "authentication": {"username": patroni.REST_USER},
        },
        "etcd3": {"hosts": [f"{member.address}:{CLIENT_PORT}" for member in spec.dcs]},
        "bootstrap": {
            "dcs": patroni.dynamic_document(spec, patroni.timing(spec)),
            "initdb": [{"encoding": "UTF8"}, "data-checksums" if spec.checksums else "no-data-checksums"],
            "pg_hba": hba_lines(spec),
        },
        "postgresql": {
            "listen": f"{node.address},127.0.0.1:{POSTGRES_PORT}",
            "connect_address": f"{node.address}:{POSTGRES_PORT}",
            "data_dir": DATA_DIR,
            "authentication": {"superuser": {"username": SUPERUSER}, "replication": {"username": REPLICATOR}},
        },
        "watchdog": {"mode": "required" if spec.watchdog else "off"},
        "tags": patroni.member_tags(node),
    }
    if spec.version is not None:
        document = patroni.merge(
            document, {"postgresql": {"bin_dir": f"/usr/lib/postgresql/{spec.version}/bin"}}
        )
    own = {key: value for key, value in spec.patroni.items() if key not in patroni.DYNAMIC_KEYS}
    head = f"# The node {node.name} of {spec.name}. Passwords come from the environment: {_PASSWORDS}."
    return f"{head}\n{yaml_text(patroni.merge(patroni.merge(document, defaults), own))}"


def yaml_text(document: Mapping[str, object]) -> str:
    """Return a document as YAML that readers of version 1.1, as Patroni and Docker Compose are, read alike."""
    yaml, out = YAML(), io.StringIO()
    yaml.default_flow_style = False
    yaml.width = 200
    yaml.dump(_quoted(document), out)
    return out.getvalue()


def _quoted(value: object) -> object:
    """Return a value with words quoted that YAML 1.1 takes for true or false."""
    if isinstance(value, Mapping):
        return {key: _quoted(below) for key, below in value.items()}
    if isinstance(value, list | tuple):
        return [_quoted(below) for below in value]
    return SingleQuotedScalarString(value) if isinstance(value, str) and value.lower() in _SWITCHES else value


def _haproxy_cfg(spec: ClusterSpec, at: int, *, metrics: bool) -> str:
    checks: Mapping[Role, HealthCheck | None] = dict.fromkeys((Role.PRIMARY, Role.STANDBY))
    note = (
        "# The nodes are asked at ports of 127.0.0.1, where a lab has a program that tells a primary from a standby:\n"
        "# put one of yours there.\n"
    )
    if spec.system == "patroni":
        checks = {role: patroni.health_check(role) for role in checks}
        note = ""
    return note + config_text(spec, services_of(spec, "haproxy")[at], checks, metrics=metrics)


def pgpool_conf(spec: ClusterSpec, own: Mapping[str, str], release: Release | None = None) -> str:
    """Return pgpool.conf without a lab's own commands. own: settings instead of a lab's.

    release: of the Pgpool-II that will read it; the cluster's by default.
    Raises UnavailableError for what needs a lab's agents.
    """
    if pgpool.uses_watchdog(spec):
        raise UnavailableError(
            "Pgpool-II's watchdog cannot be exported: its commands need a lab's agents",
            hint="export a cluster with one Pgpool-II, such as the preset pgpool",
        )
    if spec.pgpool.get(pgpool.LEASE):
        raise UnavailableError(
            f"pgpool.{pgpool.LEASE} cannot be exported: a lab's agents keep the lease",
            hint=f"--set pgpool.{pgpool.LEASE}=0",
        )
    given = {name: value for name, value in pgpool.own_parameters(spec).items() if name not in _COMMANDS}
    defaults = renamed(pgpool.parameters(spec), release or release_of(spec))
    return pgpool.conf_text({**defaults, **given, **own})
