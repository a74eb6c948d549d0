"""Finds what the user's files need and the lab lacks: scripts, programs, cloud APIs, other hosts and memory."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.base.lab_differences import MISSING
from outlast._internal.base.secrets.variables import detached_secrets
from outlast._internal.deployment.commands import parsed_invocations, without_comments
from outlast._internal.deployment.formats.addresses import ADDRESS, host_and_port
from outlast._internal.deployment.formats.consul import read_entries, with_switch_instead
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.hosts import HostFile, Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.etcd import member_of
from outlast._internal.deployment.model.host_names import misplaced_entries
from outlast._internal.deployment.model.keepalived import keepalived_of
from outlast._internal.deployment.model.pg_auto_failover import GENERATED_FILES
from outlast._internal.deployment.services import services_of, with_units
from outlast._internal.places.as_written.differences.haproxy_gaps import (
    fit_connections,
    note_haproxy_gaps,
    supply_error_pages,
)
from outlast._internal.places.as_written.differences.lone_gaps import NO_ANSWER, NO_SCRIPT
from outlast._internal.places.as_written.differences.memory_gaps import fit_memory
from outlast._internal.places.as_written.differences.program_calls import (
    ScriptTracing,
    WrittenCall,
    written_calls,
)
from outlast._internal.places.as_written.differences.remote_repositories import ACCESS_OPTION
from outlast._internal.places.as_written.production.entry import virtual_addresses
from outlast._internal.places.as_written.software.packages import provider_of
from outlast._internal.places.as_written.software.programs import is_fetched, layers, locate
from outlast._internal.postgres.builds.fetch_consent import is_fetch_allowed

_SUPPLIED: Final = re.compile(
    r"sudo|systemctl|patroni(ctl)?|postgres|postmaster|psql|initdb|(create|drop)(db|user)|repmgrd?|.*-check-db-dir"
    r"|pg_(ctl|autoctl|basebackup|rewind|isready|controldata|archivecleanup|dump|restore)"
)
"""Matches the programs that never count as missing, because the lab provides them."""
_CLOUD_PROGRAMS: Final = re.compile(
    r"aws|az|gcloud|gsutil|hcloud|doctl|openstack|oci|yc|s3cmd|kubectl|docker|patroni_aws|barman-cloud-.*"
)
_CLOUD: Final = re.compile(
    r"169\.254\.169\.254|metadata\.google|\b(s3|gs|azure)://|\bimport boto|\bprovider=(aws|gce|azure)"
    r"|-type\W+(hetzner|s3|gcs|azure)"
    r"|https?://[\w.-]*(amazonaws\.com|googleapis\.com|azure\.com|windows\.net|hetzner\.cloud|digitalocean\.com)"
)
_NOT_DIALLED: Final = re.compile(
    r"\bhost(no)?(ssl|gssenc)?\s+[^\s=]+\s+\S+\s+\d|^\s*(nameserver|smtp_server|router_id)\s|allowlist|\b(src|brd)\s|(?i:password)\W+\S+$"
)
_NOT_A_HOST: Final = re.compile(r"""(?i)[\d.]{7,15}/\d+|(?:brd|bcast|broadcast)\w*[= ]['"]?[\d.]{7,15}""")
"""Matches a network or a broadcast address."""
_NAMED_HOST: Final = re.compile(
    r"(?:[\s'\"]host=|^\s*backend_hostname\d+\W+|\bhttps?://)([A-Za-z][\w.-]*+)(?![$%{]|\S*@)"
)
_INCLUDE: Final = re.compile(
    r"""^\s*(?:custom_conf:|%?include[\s=]|EnvironmentFile\s*=|source\s|\.\s)[\s='"]*([\w/][\w./-]*)['"]?\s*$"""
)
_DETACHED_SECRET: Final = 'a space after "=" makes the shell run a secret as a command'
_NEWER_CONSUL: Final = (
    "tls",
    "peering",
    "grpc_tls",
    "auto_config",
    "auto_reload_config",
    "initial_management",
    "agent_recovery",
    "license_path",
    "raft_logstore",
    "use_streaming_backend",
)


def note_gaps(stack: Stack) -> None:
    """Record for the report what the user's files need and the lab lacks, and adapt the files to the lab.

    For example, memory and connection limits that are too big for the lab are reduced.
    """
    known = {str(address.ip) for host in stack.hosts for address in host.addresses}
    known |= {str(stack.client.ip)} if stack.client else set()
    deployment = Deployment.of(with_units(stack))
    keepalived = [keepalived_of(service) for service in deployment.running("keepalived")]
    known.update(virtual_addresses(deployment.stack))
    proxies = deployment.haproxy
    parsed = {source.file for haproxy in proxies for source in haproxy.sources}
    _advertise_etcd(stack)
    for host in stack.hosts:
        commands = [command for own in keepalived if own.host_name == host.name for command in own.commands]
        for path, file in sorted(host.files.items()):
            if (
                file.origin
                and file.is_read
                and b"\0" not in file.content
                and not re.search(r"(pass(wd)?|userlist.txt|/hosts|known_hosts)$", path)
            ):
                _note_commands(stack, host, file, commands, path)
                if file.origin not in parsed:
                    _note_references(stack, host, file, known)
                fitted, lowered = fit_memory(stack, file)
                host.change(path, fitted, *lowered)
                if "consul" in path and path.endswith((".json", ".hcl")):
                    _adapt_to_old_consul(stack, host, path)
        for entry in misplaced_entries(stack, host):
            if not entry.is_on_known_network(stack):
                stack.differ(entry.at.file, f"no host is {entry.address}", NO_ANSWER, line=entry.at.line)
        for haproxy in (proxy for proxy in proxies if proxy.service.host.name == host.name):
            note_haproxy_gaps(stack, haproxy, partial(_is_absent, stack, known))
            fit_connections(stack, host, haproxy.sections)
            supply_error_pages(stack, host, haproxy.sections)
    if stack.live_settings and stack.hosts:
        _note_commands(stack, stack.hosts[0], stack.live_settings)
        _note_references(stack, stack.hosts[0], stack.live_settings, known)
        stack.live_settings, _ = fit_memory(stack, stack.live_settings)


def _note_commands(
    stack: Stack, host: StackHost, file: HostFile, commands: Sequence[FileSetting] = (), path: str = ""
) -> None:
    """Record the programs that a file runs and the lab lacks, except those that a run would show to be missing.

    `commands` are the commands in the host's keepalived configuration. Only those that come from `file` are checked.
    """
    calls = list(written_calls(file.text))
    for command in commands:
        if command.file == file.origin:
            calls += [WrittenCall(command.line or 1, call) for call in parsed_invocations(command.text)]
    tracing = ScriptTracing(host, path)
    for written in calls:
        program = written.call.program
        differ = partial(stack.differ, file.origin, line=written.line)
        if _CLOUD_PROGRAMS.fullmatch(PurePosixPath(program).name):
            differ("this line calls a cloud or container API", "the lab has no route to it")
        elif _exists(host, program) or tracing.is_function(program):
            continue
        elif _will_be_fetched(PurePosixPath(program)):
            stack.to_fetch.add(PurePosixPath(program).name)
        elif any(secret.startswith(program) for secret in detached_secrets(file.text)):
            differ(_DETACHED_SECRET, "the command fails in the lab")
        elif not tracing.shows_missing(written):
            differ(program + MISSING, missing_program_effect(program))


def _will_be_fetched(program: PurePosixPath) -> bool:
    """Return whether the lab will have a program that this machine lacks. The files are read before any download."""
    is_command = program.parent == PurePosixPath() or program.parent.name.endswith("bin")
    return bool(is_command and provider_of(program.name) and is_fetch_allowed() and locate("apt-get"))


def missing_program_effect(name: str) -> str:
    """Return what a missing program means for the lab."""
    program = PurePosixPath(name)
    if provider := provider_of(program.name):
        return f"the command fails in the lab until you run outlast install {provider}"
    is_script = program.suffix in (".sh", ".py") or program.is_relative_to("/etc")
    return NO_SCRIPT if is_script else "the command fails in the lab"


def _note_references(stack: Stack, host: StackHost, file: HostFile, known: set[str]) -> None:
    """Record the hosts and files that a file names and the lab lacks."""
    for number, written in enumerate(without_comments(file.text).split("\n"), start=1):
        line = ACCESS_OPTION.sub("", written)
        differ = partial(stack.differ, file.origin, line=number)
        if _CLOUD.search(line):
            differ("this line calls a cloud or container API", "the lab has no route to it")
        elif not _NOT_DIALLED.search(line) and not line.lstrip().startswith("Documentation"):
            for name in ADDRESS.findall(_NOT_A_HOST.sub("", line)) + _NAMED_HOST.findall(line):
                if _is_absent(stack, known, name):
                    differ(f"no host is {name}", NO_ANSWER)
        if (
            (included := _INCLUDE.match(line))
            and included[1] not in GENERATED_FILES
            and not host.matching(f"*{included[1]}")
            and not _exists(host, included[1])
        ):
            differ(included[1] + MISSING, "the lab cannot include it")


def _is_absent(stack: Stack, known: set[str], name: str) -> bool:
    return stack.address_of(name) not in known and not re.match(r"(0|127|2[2-5][4-9]|23\d)\.|localhost", name)


def _advertise_etcd(stack: Stack) -> None:
    """Set an advertised peer URL for each etcd that lacks one and listens for peers on http://0.0.0.0.

    Such an etcd would use the address of the default route, but a lab has no default route.
    """
    for host, complete in zip(stack.hosts, with_units(stack).hosts, strict=True):
        for service in (service for service in services_of(complete) if service.program == "etcd"):
            member = member_of(service)
            listener = member.value("listen-peer-urls").partition(",")[0]
            if listener.startswith("http://0.0.0.0:") and not member["initial-advertise-peer-urls"]:
                url = f"http://{host.address}:{host_and_port(listener)[1]}"
                host.supply(
                    f"/etc/systemd/system/{service.unit.name}.service.d/outlast-address.conf",
                    f"[Service]\nEnvironment=ETCD_INITIAL_ADVERTISE_PEER_URLS={url}\n",
                )
                yours = "etcd finds its address by the default route"
                stack.differ(host.name, yours, "the lab states it", decisive=False)


def is_provided(program: str) -> bool:
    """Return whether every host of a lab has a program."""
    parent, _, name = program.rpartition("/")
    return bool(_SUPPLIED.fullmatch(name) or ((not parent or parent.endswith("bin")) and locate(name)))


def _exists(host: StackHost, program: str) -> bool:
    parent, _, name = program.rpartition("/")
    if is_provided(program):
        return True
    if not parent and "." in name and host.matching(f"*/{name}"):  # a script in the working directory
        return True
    roots = [layer.parent for layer in layers()]
    for directory in ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"):
        written = os.path.normpath(PurePosixPath(directory, program))
        path = re.sub(r"^/(s?bin|lib)/", r"/usr/\1/", written)
        is_installed = path.startswith("/usr/") and any(os.path.lexists(root / path[1:]) for root in roots)
        if is_installed or written in host.files or path in host.files:
            return True
    return False


def _adapt_to_old_consul(stack: Stack, host: StackHost, path: str) -> None:
    """Adapt a configuration file to Consul 1.7, which ``outlast install`` fetches.

    That version rejects newer options. ``ui_config`` is replaced by the older ``ui``, and the options in
    ``_NEWER_CONSUL`` are each reported as a difference between the lab and the user's cluster.
    """
    if not is_fetched("consul"):
        return
    file = host.files[path]
    text = with_switch_instead(file.text, "ui_config", "ui")
    for key in (entry.path[-1] for entry in read_entries(text) if entry.path[-1] in _NEWER_CONSUL):
        stack.differ(file.origin, key, "the lab's Consul 1.7 does not know it; put yours in /usr/local/bin")
    if text != file.text:
        lab = "the lab's Consul 1.7 runs without its web interface"
        switched = stack.differ(file.origin, "ui_config", lab, decisive=False)
        host.change(path, replace(file, content=text.encode()), switched)
