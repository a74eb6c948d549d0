"""The effective settings of Consul's agents: their files in order, and then their flags.

Source: Consul's agent/config/builder.go.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.consul import read_entries
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.model.command_line import ServiceCommand
from outlast._internal.deployment.services import HostService

_SWITCHES: Final = ("server", "bootstrap", "dev")
_FLAGS: Final = {
    "server": "server",
    "dev": "server",
    "bootstrap": "bootstrap",
    "bootstrap-expect": "bootstrap_expect",
    "http-port": "ports.http",
    "https-port": "ports.https",
    "server-port": "ports.server",
    "serf-lan-port": "ports.serf_lan",
}
"""The configuration key that each command-line flag overrides."""


@dataclass(eq=False, slots=True)
class ConsulAgent:
    """One Consul process."""

    settings: FileSettings

    @property
    def votes(self) -> bool:
        """Whether the agent is a server, and not a client agent."""
        return self.settings["server"].is_on

    @property
    def self_election(self) -> FileSetting | None:
        """The setting that lets the agent form a cluster alone, such as ``bootstrap_expect = 1``, or None."""
        if self.settings["bootstrap"].is_on:
            return self.settings["bootstrap"]
        return self.settings["bootstrap_expect"] if self.settings["bootstrap_expect"].number(0) == 1 else None

    @property
    def own_addresses(self) -> list[str]:
        """The addresses that the agent advertises or binds for the other agents."""
        return [self.settings[key].text for key in ("advertise_addr", "bind_addr") if self.settings[key]]

    @property
    def peers(self) -> list[str]:
        """The addresses of the agents that this agent joins, without cloud auto-join queries."""
        lists = (self.settings[key].value for key in ("retry_join", "start_join"))
        return [peer for peers in lists if isinstance(peers, list) for peer in peers if "=" not in peer]

    @property
    def ports(self) -> list[int]:
        """The ports that are explicitly configured."""
        return [setting.number(0) for setting in self.settings.below("ports").entries.values()]


def agent_in(*sources: Source) -> ConsulAgent:
    """Return the agent that some files configure. Later values override earlier ones, but lists are concatenated."""
    entries: dict[str, FileSetting] = {}
    for source in sources:
        for entry in read_entries(source.text):
            key, value = ".".join(entry.path), entry.value
            if key in entries and isinstance(value, list) and isinstance(entries[key].value, list):
                value = [*entries[key].value, *value]
            entries[key] = FileSetting("consul", source.file, entry.line, entry.path, value)
    return ConsulAgent(FileSettings(FileSetting("consul", sources[0].file if sources else "", 1), entries))


def agent_of(service: HostService) -> ConsulAgent:
    """Return the agent that a host's service runs."""
    host, flags = service.host, ServiceCommand(service).flags(_SWITCHES)
    stated = [setting.text for name, setting in flags if name in ("config-dir", "config-file")]
    paths = list(_files_in(host, stated)) or _files_in(host, [str(PurePosixPath(service.config).parent)])
    agent = agent_in(*(host.files[path].as_written for path in paths))
    agent.settings.host = host.name
    agent.settings.entries |= {_FLAGS[name]: setting for name, setting in flags if name in _FLAGS}
    return agent


def _files_in(host: StackHost, paths: Iterable[str]) -> Iterator[str]:
    """Yield the files that Consul reads for some paths. It does not enter subdirectories."""
    candidates = sorted(path for path in host.files if path.endswith((".json", ".hcl")))
    for path in paths:
        yield from (file for file in candidates if path.rstrip("/") in (file, file.rpartition("/")[0]))
