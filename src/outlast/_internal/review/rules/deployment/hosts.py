"""Rules that check a configuration file against its host's addresses, network interface and other files.

These rules apply only if the files are arranged in one directory per host. Otherwise, it is not known what else a
host has.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from difflib import get_close_matches

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.keepalived import VrrpInstance
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.model.program_files import ScriptCall
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample


def _hosts(deployment: Deployment) -> list[StackHost]:
    return deployment.stack.hosts if deployment.stack.is_by_host else []


def _instances(deployment: Deployment, host: StackHost) -> list[VrrpInstance]:
    return [instance for instance in deployment.vrrp_peers if instance.keepalived.host_name == host.name]


def _pgpools(deployment: Deployment, host: StackHost) -> list[PgpoolInstance]:
    return [pgpool for pgpool in deployment.pgpools if pgpool.settings.host == host.name]


def _virtual_addresses(deployment: Deployment, host: StackHost) -> Iterator[FileSetting]:
    for instance in _instances(deployment, host):
        yield from instance.virtual_addresses
    for pgpool in _pgpools(deployment, host):
        yield pgpool.virtual_address


def _interfaces(deployment: Deployment, host: StackHost) -> Iterator[FileSetting]:
    for instance in _instances(deployment, host):
        yield instance.settings["interface"]
    for pgpool in _pgpools(deployment, host):
        for name in ("if_up_cmd", "if_down_cmd", "arping_cmd"):
            command = pgpool.settings[name]
            if device := re.search(r" (?:dev|-I) +([\w.-]+)", command.text):
                yield replace(command, value=device[1])


@ReviewRule(
    name="virtual-address-taken",
    title="A virtual address is a host's own address",
    severity="warning",
    summary="The virtual address {value} is this host's own address",
    consequence="Two hosts have that address once it moves.",
    correction="Use an address that no host has.",
    source="keepalived.conf(5), virtual_ipaddress; Pgpool-II's manual, delegate_ip",
    example=RuleExample(
        cluster="by host",
        files="*/etc/keepalived/keepalived.conf",
        bad="        192.0.2.11/24",
        good="        192.0.2.100/24",
    ),
)
def check_virtual_addresses(deployment: Deployment) -> Iterator[Problem]:
    """Report a virtual address that equals the main address of its host.

    The host's other addresses are ignored. If they were recorded while the host held the virtual address, they include
    that address, which is not a mistake.
    """
    for host in _hosts(deployment):
        for address in _virtual_addresses(deployment, host):
            if address.text.partition("/")[0] == host.address:
                yield Problem(replace(address, value=host.address))


@ReviewRule(
    name="other-interface",
    title="A virtual address uses an interface that its host may lack",
    severity="warning",
    summary="The interface is {value}, but this host's address is on {device}",
    consequence="Unless the host has that interface too, it never takes the virtual address.",
    correction="Use {device}.",
    source="keepalived -t reports that the interface \"doesn't exist\"; Pgpool-II's manual, if_up_cmd",
    example=RuleExample(
        cluster="by host",
        files="*/etc/keepalived/keepalived.conf",
        bad="    interface eth0",
        good="    interface ens192",
    ),
)
def check_interfaces(deployment: Deployment) -> Iterator[Problem]:
    """Report a virtual address on an interface other than the one that the ``hosts`` file gives for the host."""
    is_collected = deployment.stack.observed is not None
    for host in _hosts(deployment):
        # ``host.device`` defaults to eth0 if the `hosts` file names no interface, so eth0 may not be the real name.
        if host.device == "eth0" and not (is_collected and len(host.addresses) == 1):
            continue
        for interface in _interfaces(deployment, host):
            if interface and interface.text != host.device and "$" not in interface.text:
                yield Problem(interface, {"device": host.device})


@ReviewRule(
    name="missing-script",
    title="A command names a script that its host seems to lack",
    severity="warning",
    summary="{value} is not among this host's files, but {right} is",
    consequence="The command fails if that script does not exist.",
    correction="Correct the path.",
    source="The files in the host's directory",
    example=RuleExample(
        cluster="by host",
        files="*/etc/patroni/patroni.yml",
        bad="    on_role_change: /etc/patroni/role_change.sh",
        good="    on_role_change: /etc/patroni/role-change.sh",
    ),
)
def check_scripts(deployment: Deployment) -> Iterator[Problem]:
    """Report a script that is missing from its host's files when a script with a similar name exists.

    The host's directory need not contain every program, so a missing file alone is not evidence of a mistake.
    """
    for host in _hosts(deployment):
        paths = [path for path, file in host.files.items() if file.origin and file.content.startswith(b"#!")]
        scripts = {posixpath.basename(path): path for path in paths}
        for call in deployment.script_calls:
            # Skip calls of packaged programs. A user's wrapper script often has the same name as the packaged program,
            # so a correct call would look like a call with the wrong path.
            if call.host is host and call.at.text not in host.files and not _is_packaged(call):
                for name in get_close_matches(posixpath.basename(call.at.text), scripts, n=1, cutoff=0.8):
                    yield Problem(call.at, {"right": scripts[name]})


def _is_packaged(call: ScriptCall) -> bool:
    path = call.at.text
    is_in_system = path.startswith(("/bin/", "/sbin/", "/usr/")) and not path.startswith("/usr/local/")
    return call.at.kind in ("unit", "script") and is_in_system
