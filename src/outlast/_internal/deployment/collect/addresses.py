"""Builds the ``hosts`` file in which ``outlast collect`` records the names and addresses of the user's hosts."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.deployment.collect import scripts
from outlast._internal.deployment.collect.host import CollectedHost, uncommented
from outlast._internal.deployment.facts.services import HOST_NAME as NAME
from outlast._internal.deployment.remote import ask

LOOKUPS_MAX: Final = 100
_ADDRESS: Final = r"\d{1,3}(?:\.\d{1,3}){3}"
_VIRTUAL: Final = re.compile(
    r"(?im)virtual_ipaddress\w*\s*\{[^}]*|^[ \t]*(?:delegate_ip|vip(?:_ip)?|ip(?=:))[ \t]*[=:].*|\bip a\w* add \S+"
)
_HOST_NAME: Final = re.compile(
    r"(?i)(?:(?:host(?:name|s)?\d*|delegate_ip)[ \t]*[=:][ \t'\"]*|://|\w@| -h )([a-z][\w.-]*)|\b([a-z][\w.-]*):\d\d"
)


async def hosts_file(hosts: Sequence[CollectedHost]) -> str:
    """Return the text of the ``hosts`` file. Raises HostError.

    It lists the hosts' own addresses, and the other names and addresses that their configuration files use.
    """
    text = "\n".join(uncommented(text) for host in hosts for text in host.files.values())
    used = set(re.findall(NAME, text))
    names = await _names(hosts, text)
    used |= {address for name, address in names.items() if name in used}
    virtual = {names.get(word, word) for word in re.findall(NAME, " ".join(_VIRTUAL.findall(text)))}
    aliases: dict[str, list[str]] = {}
    for name, address in names.items():
        if address in used and all(name not in _names_of(host) for host in hosts):
            aliases.setdefault(address, []).append(name)
    lines = ["# The first host starts as the primary. To place the workload, add a line: ADDRESS client"]
    for host in hosts:
        found = re.findall(rf"(?m)^\d+: ({NAME})\S*\s+inet ({_ADDRESS})/(\d+)", host.live.address_lines)
        own = [interface for interface in found if interface[1] not in virtual and interface[0] != "lo"]
        if not own:
            raise HostError(
                f"{host.name} has no IPv4 address of its own", hint="check the output of: ip -4 addr"
            )
        own.sort(
            key=lambda interface: (
                interface[1] != names.get(host.live.network_name),
                interface[1] not in used,
            )
        )
        for number, (device, address, prefix) in enumerate(
            [own[0], *(interface for interface in own[1:] if interface[1] in used)]
        ):
            known = ([] if number else _names_of(host)) + aliases.pop(address, []) or [
                f"{host.name}-address{number + 1}"
            ]
            owner = f" host={host.name}" if number else ""
            lines.append(f"{address} {' '.join(known)}  # dev={device} prefix={prefix}{owner}")
    for number, address in enumerate(
        sorted(address for address in virtual if re.fullmatch(_ADDRESS, address)), start=1
    ):
        aliases.setdefault(address, [f"virtual-{number}"])
    return "\n".join([*lines, *(f"{address} {' '.join(known)}" for address, known in aliases.items()), ""])


def _names_of(host: CollectedHost) -> list[str]:
    return list(dict.fromkeys([host.name, host.live.network_name]))


async def _names(hosts: Sequence[CollectedHost], text: str) -> dict[str, str]:
    """Return the IP address of each host name. The collected hosts resolve the names, not this machine."""
    names = _listed("\n".join(host.facts.get("hosts", "") for host in hosts))
    wanted = {host.live.network_name for host in hosts}
    labels = {name.partition(".")[0] for name in wanted}
    wanted |= {word for word in re.findall(NAME, text) if word.partition(".")[0] in labels}
    wanted |= {first or second for first, second in _HOST_NAME.findall(text)}
    unasked: list[str] = []
    for host in hosts[:2]:  # ask two hosts, because a host may resolve its own name to loopback
        unknown = sorted(wanted - names.keys())
        unasked = unknown[LOOKUPS_MAX:]
        found = await ask(host.live.access, scripts.RESOLVE, unknown[:LOOKUPS_MAX])
        names = _listed(found["fact"].get("hosts", "")) | names
    if unasked:
        hosts[0].lacking.append(
            f"the addresses of {unasked[0]} and later names, beyond the limit of {LOOKUPS_MAX}"
        )
    return names


def _listed(text: str) -> dict[str, str]:
    names: dict[str, str] = {}
    for address, rest in re.findall(rf"(?m)^[ \t]*(?!127\.)({_ADDRESS})[ \t]([^#\n]*)", text):
        for name in re.findall(NAME, rest):
            names.setdefault(name, address)
    return names
