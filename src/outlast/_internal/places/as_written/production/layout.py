"""Describes a lab's hosts and the clients' entry point, for the rules that diagnose a failed run from its logs."""

from __future__ import annotations

from typing import Final

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.places.as_written.section import StackFacts

_PROXIES: Final = {"haproxy": "HAProxy", "pgpool": "Pgpool-II", "pgbouncer": "PgBouncer"}


def layout_of(facts: StackFacts) -> dict[str, str]:
    """Return the cluster manager's name for each host, and the clients' entry point if there is exactly one.

    The keys are ``member.HOST``, ``entry.host`` and ``entry.program``, as ``System.describe_hosts`` specifies.
    """
    layout = {f"member.{name}": host["member"] for name, host in facts["hosts"].items()}
    if entry := _lone_entry(facts):
        layout["entry.host"], layout["entry.program"] = entry
    return layout


def _lone_entry(facts: StackFacts) -> tuple[str, str] | None:
    """Return the host and the program that every client must go through, or None if no such pair is found."""
    hosts, addresses = facts["hosts"], facts["names"]
    entry = conninfo_to_dict(facts["entry"])
    ends = {addresses.get(end, end) for end in str(entry.get("host") or entry.get("hostaddr")).split(",")}
    named = [name for name in hosts if addresses.get(name) in ends]
    reachable = named if len(named) == len(ends) else list(hosts)  # a virtual address can lead to any host
    ports = set(str(entry.get("port") or 5432).split(","))
    if any(str(hosts[name]["port"]) in ports for name in reachable):
        return (named[0], "PostgreSQL") if len(reachable) == len(named) == 1 else None
    for program, title in _PROXIES.items():
        if running := [name for name in reachable if program in hosts[name]["units"]]:
            return (running[0], title) if len(running) == 1 else None
    return None
