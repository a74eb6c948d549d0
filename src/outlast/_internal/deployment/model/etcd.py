"""The effective options of etcd's members.

With ``--config-file``, etcd ignores all other flags and variables. If an option is both a flag and a variable, this
model uses the flag; etcd 3.4 and later refuse to start.
Sources: etcd's server/etcdmain/config.go, server/embed/config.go and pkg/flags/flag.go.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from outlast._internal.base.config.formats.templates import placeholder_on_line
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.etcd import (
    SWITCHES,
    is_configuration_file,
    option_name,
    parse_peers,
    read_compose_file,
    read_configuration_file,
    read_statements,
)
from outlast._internal.deployment.formats.options import has_placeholder
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.yaml import is_malformed
from outlast._internal.deployment.model.command_line import ServiceCommand
from outlast._internal.deployment.services import HostService

DEFAULTS: Final = {
    "listen-client-urls": "http://localhost:2379",
    "listen-peer-urls": "http://localhost:2380",
    "initial-cluster-state": "new",
    "initial-cluster-token": "etcd-cluster",
    "heartbeat-interval": "100",
    "election-timeout": "1000",
}
_OWN_OPTIONS: Final = ("initial-advertise-peer-urls", "listen-client-urls", "name")
"""Options that differ for each member.

A member's options may come from several files. The file that sets one of these counts as its main file.
"""


@dataclass(eq=False)
class EtcdMember:
    """The effective configuration of one etcd process.

    Attributes:
        options: The options in effect. ``options.root.is_certain`` is False if there may be further options.
        shadowed: The environment variables whose option is also given as a flag.
        is_gateway: Whether the process runs as ``etcd gateway`` or ``etcd grpc-proxy``.
        version: The version of etcd on the member's host or in its image, or "".
        failure: The error from parsing the configuration file, or None.
        is_refused: Whether etcd is certain to reject the file too. It is meaningful only if ``failure`` is set.
    """

    options: FileSettings
    shadowed: Sequence[FileSetting] = ()
    is_gateway: bool = False
    version: str = ""
    failure: ConfigError | None = None
    is_refused: bool = False

    def __getitem__(self, option: str) -> FileSetting:
        return self.options[option]

    def value(self, option: str) -> str:
        """Return an option's value, or else its default in ``DEFAULTS``, or ""."""
        return self[option].text or DEFAULTS.get(option, "")

    def urls(self, option: str) -> list[str]:
        """Return the URLs in an option, or its default."""
        return [url.strip() for url in self.value(option).split(",") if url.strip()]

    def states_literally(self, option: str) -> bool:
        """Return whether one of the user's files sets an option, without a placeholder."""
        return bool(self[option] and self[option].file) and not has_placeholder(self[option].text)

    def is_on(self, option: str) -> bool:
        """Return whether a boolean option is true, in Go's syntax."""
        return self[option].text.lower() in ("1", "t", "true")

    def milliseconds(self, option: str) -> int | None:
        """Return ``heartbeat-interval`` or ``election-timeout``, or None if that is not a number."""
        value = self.value(option)
        return int(value) if value.isdecimal() and len(value) < 19 else None

    @cached_property
    def peers(self) -> Mapping[str, Sequence[str]]:
        """The peer URLs that this member's ``initial-cluster`` lists, by member name."""
        return parse_peers(self["initial-cluster"].text)

    @property
    def has_literal_peers(self) -> bool:
        """Whether the member's ``initial-cluster`` is set, and has no placeholder."""
        return bool(self.peers) and self.states_literally("initial-cluster")

    @property
    def own_peer_urls(self) -> Sequence[str]:
        """The URLs that ``initial-cluster`` lists for this member."""
        return self.peers.get(self["name"].text, ())

    @property
    def joined_later(self) -> bool:
        """Whether the member was added to a cluster that was already running."""
        return self.value("initial-cluster-state") == "existing"

    @property
    def votes(self) -> bool:
        """Whether the process is a voting member of the cluster, rather than a proxy or a gateway."""
        return not self.is_gateway and self["proxy"].word not in ("on", "readonly")


def member_of(service: HostService) -> EtcdMember:
    """Return the member that a host's service runs."""
    host, command = service.host, ServiceCommand(service)
    variables = {option_name(name): at for name, at in command.variables("ETCD_").items() if name.isupper()}
    if command.script:
        exported = read_statements(command.script).items()
        variables |= {
            name: replace(at, is_certain=False) for name, at in exported if at.key.startswith("ETCD_")
        }
    flags = dict(command.flags(SWITCHES))
    # If a flag only passes a variable's value on, point to the variable, because that is where a fix belongs.
    passed_on = {
        name: at for name, at in variables.items() if name in flags and flags[name].value == at.value
    }
    options = variables | flags | passed_on
    if path := options.get("config-file"):
        file = host.files.get(path.text)
        member = _from_configuration_file(file.as_written) if file else _from_options({}, is_complete=False)
    elif host.origin_of(service.config) and not any(setting.file for setting in options.values()):
        # The host has a file of etcd options, but its unit does not load that file. Assume that something that the
        # user did not supply, such as an init script, passes the options to etcd.
        member = _from_text(host.files[service.config].as_written, is_complete=False)
    else:
        member = _from_options(options, is_complete=command.is_complete)
        member.shadowed = [setting for name, setting in variables.items() if name in flags]
    member.options.host, member.version = host.name, host.versions.get("etcd", "")
    member.is_gateway = "start" in command.argv and not {"gateway", "grpc-proxy"}.isdisjoint(command.argv)
    return member


def members_in(source: Source) -> list[EtcdMember]:
    """Return the members that a file describes when read in isolation. A Compose file can describe several."""
    if not any(line.startswith("services:") for line in source.text.split("\n")):
        return [member_in(source)]
    try:
        return [EtcdMember(options, version=version) for options, version in read_compose_file(source)]
    except ConfigError:  # This is not reported, because Compose accepts tags that plain YAML lacks.
        return []


def member_in(source: Source) -> EtcdMember:
    """Return the member that a configuration file, an environment file or a unit describes by itself."""
    return _from_text(source, is_complete=True)


def _from_text(source: Source, *, is_complete: bool) -> EtcdMember:
    if is_configuration_file(source.text):
        return _from_configuration_file(source)
    options = read_statements(source)
    if "config-file" in options:
        return _from_options({}, is_complete=False)
    return _from_options(options, is_complete=is_complete)


def _from_configuration_file(source: Source) -> EtcdMember:
    try:
        return _from_options(read_configuration_file(source), is_complete=True)
    except ConfigError as error:
        options = FileSettings(FileSetting("etcd", source.file, 1, is_certain=False))
        is_refused = is_malformed(source.text) and not placeholder_on_line(source.text, error.line or 1)
        return EtcdMember(options, failure=error, is_refused=is_refused)


def _from_options(options: Mapping[str, FileSetting], *, is_complete: bool) -> EtcdMember:
    entries = {
        name: replace(setting, is_certain=is_complete and not has_placeholder(setting.text))
        for name, setting in options.items()
    }
    files = (entries[name].file for name in (*_OWN_OPTIONS, *entries) if name in entries)
    root = FileSetting("etcd", next(filter(None, files), ""), 1, is_certain=is_complete)
    return EtcdMember(FileSettings(root, entries))


def latest_list(members: Sequence[EtcdMember]) -> EtcdMember | None:
    """Return the member whose ``initial-cluster`` best describes the cluster as it is now.

    etcd reads that option only on a member's first start. After a member is added or replaced, the older
    members' values are therefore out of date.
    """
    names = {member["name"].text for member in members}
    return max(
        (member for member in members if member.peers),
        key=lambda member: (len(names & member.peers.keys()), len(member.peers), member.joined_later),
        default=None,
    )
