"""Imports a Pigsty inventory, in which each host with a ``pg_cluster`` is a Patroni node.

Source: the defaults of Pigsty's role pgsql and its templates of patroni.yml, releases 2 to 4.
"""

from __future__ import annotations

import math
import re
from dataclasses import replace
from typing import Final

from patroni.utils import parse_bool, parse_int
from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.systems.patroni.importers.ansible import (
    Inventory,
    RenderedWalk,
    Settings,
    Variable,
    take_application,
    warn_if_hosts_differ,
)
from outlast._internal.systems.patroni.importers.dynamic import dynamic, warn_standby_cluster
from outlast._internal.systems.patroni.importers.patroni import take_watchdog
from outlast._internal.systems.patroni.importers.servers import live_config
from outlast._internal.systems.patroni.settings import WATCHDOG_MARGIN_S
from outlast._internal.translate.draft import Draft, cluster_name
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.pgbouncer import pgbouncer_defaults
from outlast._internal.translate.postgres import take_version

_DEFAULT: Final = "Pigsty's default"
_TEMPLATES: Final = ("oltp.yml", "olap.yml", "tiny.yml", "crit.yml")
_PLANS_SINCE: Final = 4
"""The Pigsty release in which ``pg_rto`` changed from a number of seconds to the name of a set of timeouts.

In the same release, the crit.yml template began to use strict synchronous mode.
"""
_TIMING: Final = ("ttl", "loop_wait", "retry_timeout", "primary_start_timeout")
_CHECKS: Final = ("inter", "fastinter", "downinter", "rise", "fall")
_PLANS: Final[dict[str, list[JsonValue]]] = {
    "fast": [20, 5, 5, 15, 5, "1s", "500ms", "1s", 3, 3],
    "norm": [30, 5, 10, 25, 5, "2s", "1s", "2s", 3, 3],
    "safe": [60, 10, 20, 45, 10, "3s", "1500ms", "3s", 3, 3],
    "wide": [120, 20, 30, 95, 15, "4s", "2s", "4s", 3, 3],
}
"""Pigsty's ``pg_rto`` plans, by name.

Each list holds the values for ``_TIMING``, then the watchdog's safety margin, then those for ``_CHECKS``.
"""
_SHARED: Final[dict[Path, JsonValue]] = {
    ("sync",): "off",
    ("patroni", "failsafe_mode"): True,
    ("patroni", "primary_stop_timeout"): 30,
    ("patroni", "postgresql", "use_pg_rewind"): True,
    ("patroni", "postgresql", "remove_data_directory_on_rewind_failure"): True,
    ("postgresql", "parameters", "wal_level"): "logical",
    ("postgresql", "parameters", "hot_standby_feedback"): "on",
}
"""The settings that all of Pigsty's templates share and that matter during a failure."""


class PigstyImporter:
    """Reads a pigsty.yml."""

    name = "pigsty"
    rank = 35

    def fits(self, source: Source) -> bool:
        """Return whether the file sets both ``pg_cluster`` and ``pg_role``."""
        text = re.sub(r"#.*", "", source.text)
        return all(re.search(rf"\b{word}\s*[:=]", text) for word in ("pg_cluster", "pg_role"))

    def read(self, source: Source, draft: Draft) -> None:
        """Import the selected cluster. Raises ConfigError if the inventory defines no cluster."""
        inventory = Inventory(source)
        hosts = _selected_hosts(inventory, draft, source.file)
        settings = next(iter(hosts.values()))[1]
        for host, (at, own) in hosts.items():
            _node(own, host, at)
        names = ("pg_conf", "pg_rto", "pg_rpo", "pg_version", "pg_parameters")
        warn_if_hosts_differ(draft, (own.variables for _, own in hosts.values()), names)
        for host, at in inventory.hosts("etcd").items():
            draft.dcs.setdefault(f"{host}:2379", at)
            draft.accept(at, "an etcd member")
        release = _release(settings)
        _cluster(settings, release)
        plan = _plan(settings, release)
        _patroni(settings, source.file, release, plan)
        _safety_margin(draft, plan)
        _services(settings, plan)
        take_application(settings, ("pg_databases", "name"), ("pg_users", "name"))
        settings.leave_out_rest("used only by Pigsty")
        for key, value in _SHARED.items():
            if live_config(draft) is None:
                draft.default(key, value, _DEFAULT)


def _selected_hosts(inventory: Inventory, draft: Draft, file: str) -> dict[str, tuple[At, Settings]]:
    """Return the hosts of the cluster to import, the primary first."""
    clusters: dict[str, dict[str, tuple[At, Settings]]] = {}
    for host in inventory.hosts(*inventory.groups):
        settings = Settings(inventory.variables(host), draft)
        if (cluster := settings.get("pg_cluster")) and (role := settings.get("pg_role")):
            hosts, entry = clusters.get(str(cluster.value), {}), {host: (role.at, settings)}
            clusters[str(cluster.value)] = entry | hosts if role.value == "primary" else hosts | entry
    if not clusters:
        raise At(file, None, "").error("has no host with both pg_cluster and pg_role set")
    places = {
        name: next(iter(hosts.values()))[1].variables["pg_cluster"].at for name, hosts in clusters.items()
    }
    chosen = draft.select(places)
    for name, at in places.items():
        if name == chosen:
            draft.claim("patroni", 8, at)
            draft.take(at, ("name",), cluster_name(name))
        else:
            draft.leave_out(
                at, f"belongs to a different cluster; import it with --cluster {shown(name)}", harmless=True
            )
    return clusters[chosen]


def _node(settings: Settings, host: str, at: At) -> None:
    draft, variables = settings.draft, settings.variables
    number = settings.get("pg_seq")
    name = f"{variables['pg_cluster'].value}-{number.value}" if number else ""
    node = draft.node(name, host, 5432, at)
    draft.server_list = at
    draft.expect_unique(at, f"the node name {node.name}")
    if variables["pg_role"].value == "primary":
        if any(other.role == "primary" and other is not node for other in draft.nodes):
            raise at.error(
                "defines a second primary", hint="set pg_role: primary on only one host in each cluster"
            )
        node.role = "primary"
    draft.accept(at, f"the node {node.name}", key=("nodes", node.name))
    if (upstream := settings.known("pg_upstream")) and node.role == "primary":
        warn_standby_cluster(draft, upstream.at)
    elif upstream:
        node.tags["replicatefrom"] = upstream.value
        draft.accept(upstream.at, f"{node.name} replicates from {shown(upstream.value)}")


def _release(settings: Settings) -> int:
    """Return Pigsty's major release. Without a ``version``, a numeric ``pg_rto`` implies release 3."""
    version, rto = settings.get("version"), settings.get("pg_rto")
    if version and (match := re.match(r"v?(\d{1,3})\.", str(version.value))):
        settings.draft.accept(version.at, f"selects the defaults of Pigsty {match[1]}")
        return int(match[1])
    return _PLANS_SINCE - 1 if rto and str(rto.value).isdecimal() else _PLANS_SINCE


def _cluster(settings: Settings, release: int) -> None:
    draft = settings.draft
    if version := settings.known("pg_version"):
        take_version(draft, parse_int(version.value), version.at)
    else:
        draft.unknown(Fact.VERSION, "pg_version is not set, and its default depends on the Pigsty release")
    if (mode := settings.known("pg_mode")) and mode.value != "pgsql":
        draft.warn(mode.at, f"the lab runs this cluster as plain PostgreSQL, not as {shown(mode.value)}")
    for name, usual in (("patroni_enabled", "on"), ("patroni_mode", "default")):
        if (stated := settings.known(name)) and shown(stated.value) not in (usual, "yes", "true"):
            draft.warn(
                stated.at,
                f"with {name} set to {shown(stated.value)}, your cluster does not fail over, but the lab does",
            )
    if (kind := settings.known("dcs_type")) and kind.value != "etcd":
        draft.warn(
            kind.at,
            f"the lab uses etcd instead of {shown(kind.value)}; set the number of members with --set dcs=N",
            replaces="failover",
        )
    conf, watchdog = settings.get("pg_conf"), settings.known("patroni_watchdog_mode")
    is_critical = conf is not None and conf.value == "crit.yml"
    if conf and is_critical and release >= _PLANS_SINCE:
        take_watchdog(draft, conf.at, "automatic")  # crit.yml turns the watchdog on even if its mode is off
    elif watchdog:
        take_watchdog(draft, watchdog.at, watchdog.value)
    if (checksums := settings.known("pg_checksum")) and not is_critical:
        draft.take(checksums.at, ("checksums",), bool(parse_bool(checksums.value)))


def _plan(settings: Settings, release: int) -> list[JsonValue]:
    """Return the timeouts and health checks that ``pg_rto`` selects, as a list like those in ``_PLANS``."""
    rto, own_plans = settings.known("pg_rto"), settings.known("pg_rto_plan")
    if release < _PLANS_SINCE:
        seconds = parse_int(rto.value) if rto else 30
        if seconds is None:
            assert rto is not None
            raise rto.at.error(
                f"must be an integer number of seconds in Pigsty {release}, got {shown(rto.value)}"
            )
        third = math.ceil(seconds / 3)
        return [seconds, third, third, third, 5, "3s", "1s", "5s", 3, 3]
    plans = own_plans.mapping() if own_plans else {}
    name = str(rto.value) if rto else "norm"
    if rto and name not in (plans or _PLANS):
        settings.draft.warn(
            rto.at,
            f"Pigsty {release} has no RTO plan named {shown(name)} and falls back to the norm plan, as does the "
            "lab",
            harmless=True,
        )
        name = "norm"
    if name not in plans:
        return _PLANS.get(name, _PLANS["norm"])
    values = [entry.value for entry in plans[name].items()]
    if len(values) != len(_PLANS["norm"]):
        raise plans[name].at.error(f"must have {len(_PLANS['norm'])} values, got {len(values)}")
    return [
        f"{round(float(v[:-1]) * 1000)}ms" if isinstance(v, str) and re.fullmatch(r"\d+\.\d+s", v) else v
        for v in values
    ]


def _patroni(settings: Settings, file: str, release: int, plan: list[JsonValue]) -> None:
    """Import the dynamic Patroni configuration that Pigsty's template would render."""
    draft, conf, rpo = settings.draft, settings.get("pg_conf"), settings.known("pg_rpo")
    values: dict[Path, Variable] = {}
    rto = settings.get("pg_rto") or settings.get("pg_rto_plan")
    for key, value in zip(_TIMING, plan, strict=False):
        if rto:
            values[key,] = Variable(value, rto.at)
        elif live_config(draft) is None:
            draft.default(("patroni", key), value, _DEFAULT)
    if rpo:
        values["maximum_lag_on_failover",] = rpo
        values["synchronous_mode",] = Variable(parse_int(rpo.value) == 0, rpo.at)
    if conf and conf.value == "crit.yml":
        values["synchronous_mode",] = Variable(True, conf.at)
        values["synchronous_mode_strict",] = Variable(release >= _PLANS_SINCE, conf.at)
    elif conf and conf.value not in _TEMPLATES and live_config(draft) is None:
        for fact in (Fact.SYNC, Fact.TIMING):
            draft.unknown(fact, f"set in the template {shown(conf.value)}", conf.at)
        draft.warn(
            conf.at, "this template is treated as oltp.yml; also import the output of patronictl show-config"
        )
    parameters = settings.known("pg_parameters")
    own = parameters.mapping() if parameters else {}
    if libraries := settings.known("pg_libs"):
        own.setdefault(
            "shared_preload_libraries", replace(libraries, value=str(libraries.value).replace("$libdir/", ""))
        )
    values |= {("postgresql", "parameters", name): settings.filled(value) for name, value in own.items()}
    dynamic(RenderedWalk(values, draft, file))


def _safety_margin(draft: Draft, plan: list[JsonValue]) -> None:
    """Import the plan's safety margin if the cluster has a watchdog."""
    watchdog, margin = draft.settings.get(("watchdog",)), parse_int(plan[len(_TIMING)])
    if watchdog and watchdog[0] and margin not in (None, WATCHDOG_MARGIN_S):
        draft.default(("patroni", "watchdog", "safety_margin"), margin, "Pigsty's margin for this pg_rto")


def _services(settings: Settings, plan: list[JsonValue]) -> None:
    draft, at = settings.draft, settings.variables["pg_cluster"].at
    haproxy, pgbouncer = (settings.known(f"{kind}_enabled") for kind in ("haproxy", "pgbouncer"))
    if haproxy is None or parse_bool(haproxy.value):
        draft.service("haproxy", "haproxy", at)
        for key, value in zip(_CHECKS, plan[-len(_CHECKS) :], strict=True):
            draft.default(("haproxy", key), value, "Pigsty's health checks for this pg_rto")
    if pgbouncer is None or parse_bool(pgbouncer.value):
        draft.service("pgbouncer", "pgbouncer", at)
        draft.default(("pgbouncer", "pool_mode"), "transaction", _DEFAULT)
        draft.default(("pgbouncer", "max_client_conn"), 20_000, _DEFAULT)
        draft.default(("pgbouncer", "default_pool_size"), 50, _DEFAULT)
        pgbouncer_defaults(draft)
        if mode := settings.known("pgbouncer_poolmode"):
            draft.take(mode.at, ("pgbouncer", "pool_mode"), mode.value)
