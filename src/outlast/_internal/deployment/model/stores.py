"""The processes of the DCS, whether that is etcd, Consul or ZooKeeper."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.consul import ConsulAgent, agent_in, agent_of
from outlast._internal.deployment.model.etcd import EtcdMember, latest_list, member_of, members_in
from outlast._internal.deployment.model.zookeeper import ZooKeeperServer, server_of
from outlast._internal.deployment.services import HostService

PEER_PORTS: Final = frozenset({2380, 2888, 3888, 8300, 8301})
"""The default ports on which the members talk to each other."""
_CLIENT_PORTS: Final = frozenset({2181, 2379, 8500, 8501})
_CONSUL_SERVERS_MAX: Final = 9


@dataclass(frozen=True, slots=True)
class VoterList:
    """A setting that shows how many DCS members vote.

    Attributes:
        hosts: A name or URL for each voter, or "" for a voter whose host is not known.
    """

    at: FileSetting
    hosts: Sequence[str]


@dataclass(eq=False)
class StoreProcesses:
    """All processes of etcd, Consul and ZooKeeper, including those that a lab would add to the user's own."""

    services: Sequence[HostService]

    def _running(self, program: str) -> list[HostService]:
        return [service for service in self.services if service.program == program]

    @cached_property
    def _etcd(self) -> list[EtcdMember]:
        services = self._running("etcd")
        loose = [
            service.host.files[service.config].as_written for service in services if not service.host.name
        ]
        return [
            *(member for source in loose for member in members_in(source)),
            *(member_of(service) for service in services if service.host.name),
        ]

    @cached_property
    def etcd_members(self) -> list[EtcdMember]:
        """Each member of etcd that the user's files describe, once."""
        loose = [member for member in self._etcd if not member.options.host]
        loose_files = {member.options.root.file for member in loose}
        placed: dict[tuple[str, str, str], EtcdMember] = {}
        for member in self._etcd:
            file = member.options.root.file
            # A Compose file's members are found twice: in the file itself, and on the hosts that were built from
            # its containers. Keep only those from the file.
            if file not in loose_files:
                own = member["initial-advertise-peer-urls"].text, member["listen-client-urls"].text
                placed.setdefault((file, *own), member)
        return [member for member in (*placed.values(), *loose) if member.options.root.file and member.votes]

    @cached_property
    def consul_agents(self) -> list[ConsulAgent]:
        """Each agent of Consul. Several hosts may share a file."""
        return [
            agent_of(service)
            if service.host.name
            else agent_in(service.host.files[service.config].as_written)
            for service in self._running("consul")
        ]

    @cached_property
    def zookeeper_servers(self) -> list[ZooKeeperServer]:
        """Each server of ZooKeeper. Several hosts may share a file."""
        return [server_of(service) for service in self._running("zookeeper")]

    @property
    def voting_hosts(self) -> list[str]:
        """The hosts of etcd's members, Consul's servers and ZooKeeper's voting servers.

        If there are none, every host that runs a DCS program is listed.
        """
        voters = {
            *(member.options.host for member in self._etcd if member.votes),
            *(agent.settings.host for agent in self.consul_agents if agent.votes),
            *(server.settings.host for server in self.zookeeper_servers if server.votes),
        }
        hosts = list(dict.fromkeys(service.host.name for service in self.services if service.host.name))
        return [host for host in hosts if host in voters] or hosts

    @property
    def ports(self) -> set[int]:
        """The default DCS ports, and the ports that are explicitly configured."""
        options = [option for member in self._etcd for option in member.options.entries.values()]
        stated = [
            *(int(port) for option in options for port in re.findall(r"\w:(\d{2,5})\b", option.text)),
            *(port for agent in self.consul_agents for port in agent.ports),
            *(port for server in self.zookeeper_servers for port in server.ports),
        ]
        return {*PEER_PORTS, *_CLIENT_PORTS, *(port for port in stated if 0 < port < 1 << 16)}

    def voter_lists(self, program: str) -> list[VoterList]:
        """Return the user's settings that describe the current voting members of a DCS program."""
        readers = {
            "etcd": self._etcd_voters,
            "consul": self._consul_voters,
            "zookeeper": self._zookeeper_voters,
        }
        lists = [voters for voters in readers.get(program, list)() if voters.at.file]
        most = max((len(voters.hosts) for voters in lists), default=0)
        # Keep only the longest lists, because a shorter one may date from before a member was added.
        return [voters for voters in lists if len(voters.hosts) == most]

    def _etcd_voters(self) -> list[VoterList]:
        members = [member for member in self.etcd_members if member.has_literal_peers]
        latest = latest_list(members)
        if latest and latest.joined_later:
            members = [member for member in members if member.peers == latest.peers]
        return [
            VoterList(member["initial-cluster"], [urls[0] for urls in member.peers.values()])
            for member in members
        ]

    def _consul_voters(self) -> list[VoterList]:
        servers = sum(agent.votes for agent in self.consul_agents)
        expected = (agent.settings["bootstrap_expect"] for agent in self.consul_agents)
        return [
            # The count is uncertain, because more servers can join at any time.
            VoterList(
                replace(at, is_certain=False), [""] * min(max(at.number(0), servers), _CONSUL_SERVERS_MAX)
            )
            for at in expected
            if at.number(0) > 0
        ]

    def _zookeeper_voters(self) -> list[VoterList]:
        ensembles = ([entry for entry in server.ensemble if entry.votes] for server in self.zookeeper_servers)
        return [VoterList(voters[0].at, [entry.host for entry in voters]) for voters in ensembles if voters]
