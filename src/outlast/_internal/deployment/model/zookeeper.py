"""The effective settings of ZooKeeper's servers. Sources: its QuorumPeerConfig.java and QuorumPeer.java."""

from __future__ import annotations

import posixpath
import re
from dataclasses import dataclass

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.zookeeper import read_properties
from outlast._internal.deployment.services import HostService


@dataclass(frozen=True, slots=True)
class EnsembleEntry:
    """A line such as ``server.1=zk1:2888:3888:observer;2181``."""

    number: str
    at: FileSetting

    @property
    def host(self) -> str:
        """The host of the entry's first address, or "" for IPv6."""
        return "" if self.at.text.startswith("[") else self.at.text.partition(":")[0]

    @property
    def ports(self) -> list[int]:
        """The ports that the entry names."""
        return [int(port) for port in re.findall(r"[:;](\d{2,5})\b(?!\.)", self.at.text)]

    @property
    def votes(self) -> bool:
        """Whether the server votes, which an observer does not."""
        return not self.at.word.partition(";")[0].endswith(":observer")


@dataclass(eq=False, slots=True)
class ZooKeeperServer:
    """One ZooKeeper process. ``number`` is the content of its ``myid`` file, or "" if that is not known."""

    settings: FileSettings
    number: str = ""

    @property
    def votes(self) -> bool:
        """Whether the server votes. Its entry in the ensemble overrides ``peerType``."""
        own = next((entry for entry in self.ensemble if entry.number == self.number), None)
        return own.votes if own else self.settings["peerType"].word != "observer"

    @property
    def ensemble(self) -> list[EnsembleEntry]:
        """All servers, as this one lists them. A server that runs alone lists none."""
        return [EnsembleEntry(number, at) for number, at in self.settings.below("server").entries.items()]

    @property
    def ports(self) -> list[int]:
        """The configured ports, for clients and for the other servers. An unset client port is 0."""
        listed = [port for entry in self.ensemble for port in entry.ports]
        return [*listed, *(self.settings[key].number(0) for key in ("clientPort", "secureClientPort"))]


def server_in(source: Source) -> ZooKeeperServer:
    """Return the server that a zoo.cfg describes, without reading its ``dynamicConfigFile``."""
    return ZooKeeperServer(FileSettings(FileSetting("zookeeper", source.file, 1), read_properties(source)))


def server_of(service: HostService) -> ZooKeeperServer:
    """Return the server that a host's service runs, with the ensemble in its ``dynamicConfigFile``."""
    files = service.host.files
    server = server_in(files[service.config].as_written if service.config in files else Source("", ""))
    if dynamic := files.get(server.settings["dynamicConfigFile"].text):
        server.settings.entries |= read_properties(dynamic.as_written)
    if myid := files.get(posixpath.join(server.settings["dataDir"].text, "myid")):
        server.number = myid.as_written.text.strip()
    server.settings.host = service.host.name
    return server
