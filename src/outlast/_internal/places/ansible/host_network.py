"""Finds what a playbook does to a host's network that the lab would not show: its firewall and its kernel settings."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.base.wording import joined
from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats import sysctl
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.services import services_of, with_units
from outlast._internal.places.ansible.commands import calls_in, operands_of
from outlast._internal.places.ansible.guest.journal import PlaybookEvent
from outlast._internal.places.ansible.hosts import RenderedHosts
from outlast._internal.places.ansible.messages import difference_at
from outlast._internal.places.ansible.restarts import reboots
from outlast._internal.places.ansible.sealed_run import PlaybookRun
from outlast._internal.places.ansible.units import unit_changes

_AFFECTS_FAILOVER: Final = re.compile(r"net\.ipv[46]\..*(nonlocal_bind|tcp_keepalive|retries|arp_).*")
_LOADING_UNITS: Final = ("systemd-sysctl", "procps")
_FIREWALL_MODULES: Final = ("ufw", "firewalld", "iptables")
_FIREWALL_COMMAND: Final = re.compile(r"\b(ufw|firewall-cmd|iptables|nft) ")
_FIREWALL_FILE: Final = re.compile(
    r"/etc/((ufw|firewalld|iptables|nftables)/.+|(sysconfig/)?(ip|nf)tables.*)"
)
_CLOSES: Final = re.compile(
    r"\bufw\b.* enabled?\b|^firewalld? |\bfirewall-cmd .*--add|^:INPUT DROP|policy drop"
    r"|\biptables\b(?!.*(\d+\.\d+\.\d+|FORWARD|(?i:invalid))).*\b(DROP|REJECT)\b"
)
_ALLOWS_BY_DEFAULT: Final = re.compile(r"\bufw\b(?!.*\b(outgoing|routed)\b).* (policy|default) allow\b")
_ALLOWS: Final = re.compile(r"(?i)\b(allow|accept|trusted)\b")
_NAMES_PEERS: Final = re.compile(
    r"\d+\.\d+\.\d+\.\d+|\btrusted\b|(interface\w*| -i|iif\w*| in on) (?!\W?lo\b)"
)
_NAMES_PORT: Final = re.compile(r"(?i)port|service|\bapp\b|\bname\b|vrrp|\b112\b|224\.0\.0\.|127\.0\.0\.")
_PORTS: Final = re.compile(r"(?<![\w./])(\d+)(?:[-:](\d+))?(?![\w.])")
_SERVICE_NAMES: Final = {5432: "postgres", 2379: "etcd-client", 2380: "etcd-server"}


def network_differences(run: PlaybookRun, hosts: RenderedHosts) -> list[LabDifference]:
    """Return the decisive differences, one for each task."""
    stack, found = with_units(hosts.stack), list[LabDifference]()
    complete = {host.name: host for host in stack.hosts}
    for name, host in hosts.by_inventory_name.items():
        events = [event for event in run.events if event.host == name]
        for difference in (*_unloaded_settings(events), *_closed_ports(stack, complete[host.name], events)):
            if difference not in found:
                found.append(difference)
    return found


def _unloaded_settings(events: Sequence[PlaybookEvent]) -> Iterator[LabDifference]:
    """Yield a difference for each kernel setting that is only in a file."""
    values: dict[tuple[str, str], str] = {}
    waiting: dict[str, PlaybookEvent] = {}
    for event in events:
        if event.kind == "version" and sysctl.boot_order([event.path]):
            for name, value in {name: value for _, name, value in sysctl.assignments(event.text)}.items():
                if _AFFECTS_FAILOVER.fullmatch(name) and values.get((event.path, name)) != value:
                    values[event.path, name], waiting[name] = value, event
        waiting = {name: own for name, own in waiting.items() if not _loads(event, name, own.path)}
    for event in dict.fromkeys(waiting.values()):
        names = joined([name for name, own in waiting.items() if own == event])
        yours = f"no task loads {names} from {event.path}, so that waits for a reboot"
        yield difference_at(event.task, yours, "the lab applies it from the start; run sysctl --system")


def _loads(event: PlaybookEvent, name: str, path: str) -> bool:
    if reboots(event) or any(unit in _LOADING_UNITS for unit, _ in unit_changes(event)):
        return True
    if event.kind != "command":
        return False
    for call in calls_in(event.text):
        if call.program.endswith("systemd-sysctl"):
            return True
        if call.program.endswith("sysctl"):
            words = " ".join(call.arguments)
            is_default = re.search(r"(^| )(-\w*p|--load)( |$)", words) and not operands_of(call)
            is_named = path in words or "*" in words or f"{name}=" in words.replace(" ", "")
            if "--system" in words or is_named or (is_default and path == sysctl.MAIN_FILE):
                return True
    return f"/proc/sys/{sysctl.proc_path(name)}" in event.text


def _closed_ports(stack: Stack, host: StackHost, events: Sequence[PlaybookEvent]) -> Iterator[LabDifference]:
    """Yield a difference if the playbook sets up a firewall in which no rule names a port of the cluster."""
    rules = [(event, rule) for event in events for rule in _firewall_rules(event)]
    closing = next((event for event, rule in rules if _CLOSES.search(rule)), None)
    changes = [
        state for event in events for unit, state in unit_changes(event) if unit in ("firewalld", "ufw")
    ]
    is_off = bool(changes) and changes[-1] in ("stopped", "disabled", "masked")
    if closing is None or is_off or any(_allows_everything(rule) for _, rule in rules):
        return
    text = "\n".join(rule for _, rule in rules)
    closed = [f"port {port}" for port in sorted(_cluster_ports(stack, host)) if not _names_port(text, port)]
    has_vrrp = any(service.program == "keepalived" for service in services_of(host))
    if has_vrrp and not re.search(r"(?i)vrrp|\b112\b|224\.0\.0\.", text):
        closed.append("VRRP")
    if closed:
        yours = f"this task sets up a firewall, and no rule opens {joined(closed)}"
        yield difference_at(closing.task, yours, "the lab has no firewall")


def _firewall_rules(event: PlaybookEvent) -> list[str]:
    """Return what a task says to a firewall, with one line for each rule."""
    if event.kind == "module" and event.names[0] in _FIREWALL_MODULES:
        arguments = json.loads(event.text)
        stated = (f"{key} {value}" for key, value in arguments.items() if value and key != "comment")
        return [" ".join([event.names[0], *stated])]
    if event.kind == "command":
        return list(filter(_FIREWALL_COMMAND.search, code_of(event.text).replace("\\\n", " ").splitlines()))
    if event.kind == "version" and _FIREWALL_FILE.fullmatch(event.path):
        return code_of(event.text).splitlines()
    return []


def _allows_everything(rule: str) -> bool:
    """Return whether a rule may let the other hosts reach every port."""
    is_for_peers = _ALLOWS.search(rule) and _NAMES_PEERS.search(rule) and not _NAMES_PORT.search(rule)
    return bool(is_for_peers or _ALLOWS_BY_DEFAULT.search(rule))


def _cluster_ports(stack: Stack, host: StackHost) -> set[int]:
    """Return the ports with which the services' files name a host, and that of a server without a manager."""
    services = [service for own in stack.hosts for service in services_of(own) if service.program]
    text = "\n".join(code_of(service.host.text(service.config)) for service in services)
    text = re.sub(r"(?im)^\s*(bind|listen|\w*listen[\w-]*)\b.*", "", text)
    names = f"{re.escape(host.address)}|{re.escape(host.name)}"
    ports = set(map(int, re.findall(rf"(?<![\w.-])(?:{names}):(\d+)\b", text)))
    for service in services_of(host):
        if service.program == "postgres":
            stated = re.findall(r"(?m)^\s*port\s*=\s*'?(\d+)", host.text(service.config))
            ports.add(int(stated[-1]) if stated else 5432)
    return ports


def _names_port(rules: str, port: int) -> bool:
    if port in _SERVICE_NAMES and _SERVICE_NAMES[port] in rules.lower():
        return True
    return any(int(first) <= port <= int(last or first) for first, last in _PORTS.findall(rules))
