"""Asks the running proxies which servers they have taken out of use. Configuration files do not show this."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.facts.clients import psql
from outlast._internal.deployment.facts.model import DisabledRoute, PooledServer, ProxyTarget
from outlast._internal.deployment.facts.services import LiveHost, LiveService
from outlast._internal.deployment.formats.haproxy.sections import WRITE
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig
from outlast._internal.deployment.remote import printable

_SHOW_STAT: Final = r"""
record fact table
if command -v socat >/dev/null; then echo 'show stat' | socat -t 3 -T 3 - "UNIX-CONNECT:$1"
else any_python -Ic '
import socket, sys
with socket.socket(socket.AF_UNIX) as haproxy:
    haproxy.settimeout(3)
    haproxy.connect(sys.argv[1])
    haproxy.sendall(b"show stat\n")
    sys.stdout.buffer.write(haproxy.makefile("rb").read())' "$1"
fi
"""
_PGBOUNCER: Final = r"""
record fact table; {console} -c 'SHOW DATABASES'
record fact config; {console} -c 'SHOW CONFIG'
record fact state; {console} -c 'SHOW STATE'
record fact log; tail -c 8000000 "$1" | grep -aE '(PAUSE|RESUME) command issued|process up' | tail -1
"""
_POOLER_LIMITS: Final = (
    "max_client_conn",
    "default_pool_size",
    "max_db_connections",
    "max_user_connections",
    "server_login_retry",
    "server_connect_timeout",
    "query_timeout",
    "query_wait_timeout",
    "client_idle_timeout",
)
_KEEPALIVED_LOG: Final = r"""
record fact log
timeout 10 journalctl -qb -o cat -n 20000 -u "$1" | grep -iE 'entering|now in|Starting Keepalived|VRRP_Script'
"""
_ASKS_FOR_ROLE: Final = re.compile(
    r"(?i)primary|leader|/master|recovery|read.write|psql|patronictl|repmgr|:8008"
)
"""Matches a keepalived check that tests the node's role.

With such a check, the virtual address follows the primary, and FAULT is the normal state on a standby.
"""


def _rows(text: str) -> list[dict[str, str]]:
    with suppress(csv.Error):
        return list(csv.DictReader(text.removeprefix("# ").splitlines(), restval=""))
    return []


async def observe_haproxy(host: LiveHost, haproxy: LiveService) -> None:
    """Record the disabled servers of HAProxy's write backends, and each write backend that has no server up."""
    subject = "the state of HAProxy's servers"
    lines = (line for section in haproxy.haproxy for line in section.all("stats", "socket"))
    sockets = (line.word_after("socket").removeprefix("unix@") for line in lines)
    path = next((socket for socket in sockets if socket.startswith("/")), "")
    records = await haproxy.ask(subject, _SHOW_STAT, [path]) if path else None
    if not (rows := _rows(records["fact"].get("table", "") if records else "")):
        host.facts.unobserved.append(subject)
    for section in haproxy.haproxy:
        own = [row for row in rows if row.get("pxname") == section.name]
        if not section.servers:
            _note_frontend(host, own)
        elif section.leads_to != "other" and section.role == WRITE:
            _note_frontend(host, own)
            _note_backend(host, own)


def _note_frontend(host: LiveHost, rows: list[dict[str, str]]) -> None:
    for row in rows:
        if row.get("svname") == "FRONTEND" and row.get("status") in ("STOP", "PAUSED"):
            host.facts.disabled_routes.append(DisabledRoute("frontend", printable(row["pxname"]), "disabled"))


def _note_backend(host: LiveHost, rows: list[dict[str, str]]) -> None:
    for row in rows:
        backend, state = printable(row["pxname"]), row.get("status", "")
        if row.get("svname") == "BACKEND" and state == "DOWN":
            host.facts.dead_backends.append(backend)
        if row.get("svname") in ("FRONTEND", "BACKEND"):
            continue
        if state in ("MAINT", "DRAIN") or row.get("weight") == "0":
            state = f"the state {state}" if state in ("MAINT", "DRAIN") else "the weight 0"
            host.facts.disabled_routes.append(
                DisabledRoute("haproxy", printable(f"{backend}/{row['svname']}"), state)
            )
        if place := re.fullmatch(r"(\d+(?:\.\d+){3}):(\d{1,5})", row.get("addr", "")):
            # HAProxy prefixes the status with "* " while a check is in progress.
            check_status = printable(row.get("check_status", "").removeprefix("* "))
            host.facts.proxy_targets.append(ProxyTarget(backend, place[1], int(place[2]), check_status))


async def observe_pgbouncer(host: LiveHost, pgbouncer: LiveService) -> None:
    """Record PgBouncer's paused and disabled databases, the limits changed at run time, and some database options.

    The admin console is queried as the user ``pgbouncer``, which needs no password on the Unix socket if the client
    runs as PgBouncer's own system user.
    """
    subject, pooler = "the state of PgBouncer's databases", pgbouncer.pgbouncer
    for database in pooler.databases.values():
        if database.commit_mode:
            host.facts.pooler_commit_modes[printable(database.name)] = printable(database.commit_mode)
    host.facts.pooled_servers = list(_own_servers(host, pooler))
    login = {
        "host": pooler.value("unix_socket_dir"),
        "port": str(pooler.listen_port),
        "user": "pgbouncer",
        "dbname": "pgbouncer",
    }
    console = f"{psql(host, login, is_sql=False)} --csv -P tuples_only=off"
    arguments = [pooler.value("logfile") or "/dev/null"]
    records = await pgbouncer.ask(subject, _PGBOUNCER.format(console=console), arguments)
    answers = records["fact"] if records else {}
    if _is_paused(answers.get("state", ""), answers.get("log", "")):
        host.facts.disabled_routes.append(DisabledRoute("pgbouncer", "*", "paused"))
    if not answers.get("state", "").strip() and not pooler.value("logfile"):
        host.facts.unobserved.append("whether all of PgBouncer is paused")
    if not pooler.is_complete:
        host.facts.unobserved.append("whether PgBouncer's limits are those in its files")
    elif changed := _changed_limits(_rows(answers.get("config", "")), pooler):
        host.facts.changed_at_runtime["PgBouncer"] = changed
    if not (rows := _rows(answers.get("table", ""))):
        host.facts.unobserved.append(subject)
    host.facts.disabled_routes += [
        DisabledRoute("pgbouncer", printable(row.get("name", "")), state)
        for row in rows
        for state in ("paused", "disabled")
        if row.get(state) == "1"
    ]


def _own_servers(host: LiveHost, pooler: PgbouncerConfig) -> Iterator[PooledServer]:
    requires_tls = pooler.value("server_tls_sslmode") in ("require", "verify-ca", "verify-full")
    own = ("localhost", "127.0.0.1", "::1", host.network_name, *host.facts.own_addresses)
    for database in pooler.databases.values():
        uses_socket = database.host[:1] in ("", "/", "@")
        if database.port and (uses_socket or database.host in own):
            yield PooledServer(printable(database.name), database.port, requires_tls and not uses_socket)


def _is_paused(state: str, log: str) -> bool:
    """Return whether all of PgBouncer is paused. Versions before 1.19 lack SHOW STATE, so their log is used."""
    return "paused,yes" in state if state.strip() else "PAUSE command" in log


def _changed_limits(rows: list[dict[str, str]], pooler: PgbouncerConfig) -> list[str]:
    """Return the limits whose running value in SHOW CONFIG differs from the configured or default value."""
    changed = []
    for row in rows:
        if (name := row.get("key", "")) in _POOLER_LIMITS:
            with suppress(ValueError):  # PgBouncer before 1.15 does not report defaults
                if float(row.get("value", "")) != float(pooler.settings[name].text or row.get("default", "")):
                    changed.append(name)
    return changed


async def observe_pgpool(host: LiveHost, pgpool: LiveService) -> None:
    """Record the servers that Pgpool-II has detached, from its status file, which has one line per server."""
    subject = "the state of Pgpool-II's servers"
    directories = filter(None, (pgpool.settings.get("work_dir"), pgpool.settings.get("logdir")))
    script = 'record fact states; for top; do cat "$top/pgpool_status" && break; done'
    records = await pgpool.ask(subject, script, [*directories] or ["/tmp", "/var/log/postgresql"])
    if not (states := records["fact"].get("states", "").split() if records else []):
        host.facts.unobserved.append(subject)
    host.facts.disabled_routes += [
        DisabledRoute("pgpool", printable(name), "detached")
        for number, state in enumerate(states)
        if state == "down" and (name := pgpool.settings.get(f"backend_hostname{number}"))
    ]


async def observe_keepalived(host: LiveHost, keepalived: LiveService) -> None:
    """Record keepalived's virtual addresses, and the VRRP instances that its log shows in the FAULT state."""
    subject, configuration = "the state of keepalived", keepalived.keepalived
    host.facts.virtual_addresses = configuration.virtual_ipv4_addresses
    records = await keepalived.ask(subject, _KEEPALIVED_LOG, [keepalived.fact.unit or "keepalived"])
    log = records["fact"].get("log", "") if records else ""
    if not (states := vrrp_states(log, [instance.name for instance in configuration.instances])):
        host.facts.unobserved.append(subject)
    checks = [script.command.text for script in configuration.scripts.values()]
    checks += map(code_of, keepalived.scripts.values())
    if not _ASKS_FOR_ROLE.search("\n".join(checks)):
        host.facts.faulted_instances = [name for name, state in states.items() if state == "FAULT"]


def vrrp_states(log: str, instances: Sequence[str]) -> dict[str, str]:
    """Return the state of each instance that keepalived's log shows since its last start."""
    current = log.rpartition("Starting Keepalived")[2]
    states = dict(re.findall(r"(?i)\(([\w.-]+)\):? (?:entering|now in) (\w+) state", current))
    if not states and re.search(r"VRRP_Script\(.*\) (failed|timed)", current):
        # A check script failed and no state was logged. Assume FAULT, because keepalived logs no state for an instance
        # that starts in FAULT.
        return dict.fromkeys(instances, "FAULT")
    return states
