"""keepalived's effective settings. Source: its vrrp_parser.c, and vrrp_complete_instance in vrrp.c."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from ipaddress import ip_interface
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.commands import code_of, invocations
from outlast._internal.deployment.formats.keepalived import (
    KeepalivedFile,
    KeepalivedStatement,
    parse_keepalived,
)
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.services import HostService

OWNER_PRIORITY: Final = 255
_DEFAULTS: Final = {
    "priority": 100,
    "advert_int": 1,
    "preempt_delay": 0,
    "garp_master_refresh": 0,
    "version": 2,
    "interval": 1,
    "rise": 1,
    "weight": 0,
}
PASSWORD_LENGTH: Final = 8
"""The number of characters of ``auth_pass`` that keepalived uses. It ignores the rest."""
_NUMBER: Final = re.compile(r"[-+]?([0-9]{1,9}(\.[0-9]*)?|\.[0-9]+)")
_SYSTEM_DIRECTORIES: Final = ("", "/bin", "/sbin", "/usr/bin", "/usr/sbin")
_ASKS_FOR_ROLE: Final = re.compile(
    r"/(primary|master|leader|read-write)\b|:8008(?!/\w)|is_in_recovery|patronictl|repmgr "
)
_NOTIFY: Final = re.compile("notify(_(master|backup|fault|stop|deleted|master_rx_lower_pri))?")


def _setting(statement: KeepalivedStatement, value: str, *, is_certain: bool = True) -> FileSetting:
    is_literal = "$" not in value
    return FileSetting(
        "keepalived", statement.file, statement.line, (statement.keyword,), value, is_certain and is_literal
    )


def _settings(owner: KeepalivedStatement, statements: Iterable[KeepalivedStatement]) -> FileSettings:
    """Return the last value of each keyword. A keyword without an argument gets the value ``on``."""
    root = FileSetting("keepalived", owner.file, owner.line, is_certain=owner.is_complete)
    entries = {
        statement.keyword: _setting(statement, statement.argument or "on", is_certain=owner.is_complete)
        for statement in statements
    }
    return FileSettings(root, entries)


def _command(statement: KeepalivedStatement) -> FileSetting:
    return _setting(statement, " ".join(statement.words[1:]))


def _is_address(word: str) -> bool:
    try:
        ip_interface(word)
    except ValueError:
        return False
    return True


def number_of(setting: FileSetting) -> float:
    """Return a setting's number, or else its default in ``_DEFAULTS``, or 0."""
    return float(setting.text) if _NUMBER.fullmatch(setting.text) else _DEFAULTS.get(setting.key, 0)


@dataclass(eq=False)
class VrrpScript:
    """A ``vrrp_script`` block. ``position`` is its index among the file's top-level statements."""

    statement: KeepalivedStatement
    position: int

    @cached_property
    def settings(self) -> FileSettings:
        """The settings in the script's block."""
        return _settings(self.statement, self.statement.block)

    @property
    def command(self) -> FileSetting:
        """The command with its arguments."""
        written = self.statement.all("script")
        return _command(written[-1]) if written else self.settings["script"]

    @property
    def time_to_rise_s(self) -> float:
        """How long the script takes to detect that its service has recovered."""
        return number_of(self.settings["interval"]) * number_of(self.settings["rise"])


@dataclass(frozen=True, slots=True)
class TrackedScript:
    """A line of ``track_script``.

    Attributes:
        owner: The instance or sync group that has the line.
        script: The ``vrrp_script`` that the line names, or None if there is none of that name.
        is_defined_late: Whether the script is defined after this line, so that keepalived does not find it.
        weight: The weight on this line, or else the weight in the script's definition.
    """

    name: FileSetting
    owner: KeepalivedStatement
    script: VrrpScript | None
    is_defined_late: bool
    weight: FileSetting


@dataclass(eq=False)
class VrrpInstance:
    """A ``vrrp_instance``."""

    keepalived: KeepalivedConfig
    statement: KeepalivedStatement

    @property
    def name(self) -> str:
        """The instance's name."""
        return self.statement.argument

    @cached_property
    def settings(self) -> FileSettings:
        """The instance's settings, including the contents of its ``authentication`` block."""
        return _settings(self.statement, [*self.statement.block, *self.statement.inside("authentication")])

    def inherited(self, keyword: str) -> FileSetting:
        """Return a setting of the instance, falling back to ``vrrp_<keyword>`` in ``global_defs``."""
        general = self.keepalived.global_settings[f"vrrp_{keyword}"]
        if self.settings[keyword] or not general:
            return self.settings[keyword]
        return replace(general, path=(keyword,))

    @cached_property
    def virtual_addresses(self) -> list[FileSetting]:
        """The instance's virtual IP addresses, each with its prefix length (such as ``/24``) if it has one."""
        lines = self.statement.inside("virtual_ipaddress")
        return [_setting(line, line.keyword) for line in lines if _is_address(line.keyword)]

    @cached_property
    def addresses(self) -> list[str]:
        """The virtual addresses without their prefix lengths."""
        return [address.text.partition("/")[0].lower() for address in self.virtual_addresses]

    @property
    def interfaces(self) -> list[FileSetting]:
        """The interface for VRRP adverts, and the interfaces that the virtual addresses name with ``dev``."""
        found = [self.settings["interface"]] if self.settings["interface"] else []
        for line in self.statement.inside("virtual_ipaddress"):
            if "dev" in line.words[:-1]:
                found.append(_setting(line, line.words[line.words.index("dev") + 1]))
        return found

    @property
    def source_address(self) -> str:
        """The source address of the instance's adverts, or "" if it uses the interface's address."""
        return self.settings["unicast_src_ip"].text or self.settings["mcast_src_ip"].text

    @property
    def unicast_peers(self) -> list[str]:
        """The addresses to which the instance sends adverts. With multicast, there are none."""
        return [line.keyword for line in self.statement.inside("unicast_peer")]

    @property
    def priority(self) -> float:
        """The configured priority, before any script weights are applied."""
        return number_of(self.settings["priority"])

    @property
    def preempts(self) -> bool:
        """Whether the instance takes the address from a host with a lower priority.

        ``state MASTER`` or priority 255 cancels ``nopreempt``.
        """
        starts_as_master = self.settings["state"].text == "MASTER" or self.priority == OWNER_PRIORITY
        return starts_as_master or not self.settings["nopreempt"]

    @property
    def is_strict(self) -> bool:
        """Whether strict RFC compliance is on, which forbids authentication and additional adverts."""
        return (self.settings["strict_mode"] or self.keepalived.global_settings["vrrp_strict"]).is_on

    @property
    def version(self) -> int:
        """The version of VRRP."""
        if not self.settings["version"] and any(":" in address for address in self.addresses):
            return 3
        return int(number_of(self.inherited("version")))

    @property
    def advert_interval_s(self) -> float:
        """The time between adverts. Version 2 rounds it to whole seconds."""
        stated = number_of(self.settings["advert_int"])
        return max(1, int(stated + 0.5)) if self.version == 2 else stated

    @property
    def authentication(self) -> tuple[str, str]:
        """The type and the password that the instance's adverts carry. Both are "" without authentication."""
        kind, password = self.settings["auth_type"].text, self.settings["auth_pass"].text
        if kind not in ("PASS", "AH") or not password or self.is_strict or self.version != 2:
            return "", ""
        return kind, password[:PASSWORD_LENGTH]

    @property
    def announces_regularly(self) -> bool:
        """Whether the instance keeps announcing its addresses for as long as it holds them."""
        return number_of(self.inherited("garp_master_refresh")) > 0

    @property
    def announces_again(self) -> bool:
        """Whether the instance repeats its announcement, so that neighbours relearn the address after a split brain."""
        return self.announces_regularly or self.inherited("higher_prio_send_advert").is_on

    @cached_property
    def group(self) -> KeepalivedStatement | None:
        """The ``vrrp_sync_group`` that lists the instance."""
        return self.keepalived.groups.get(self.name)

    @property
    def ignores_weighted_scripts(self) -> bool:
        """Whether keepalived ignores the instance's weighted scripts.

        In a sync group of several instances, keepalived ignores them unless the group enables weighted tracking.
        Any other instance's weighted scripts are ignored at priority 255.
        """
        if self.group and len(_members(self.group)) > 1:
            return not (self.group.all("sync_group_tracking_weight") or self.group.all("global_tracking"))
        return self.priority == OWNER_PRIORITY

    @cached_property
    def tracked_scripts(self) -> list[TrackedScript]:
        """The scripts that the instance or its group tracks."""
        owners = filter(None, (self.statement, self.group))
        return [tracked for owner in owners for tracked in self.keepalived.scripts_tracked_by(owner)]

    @property
    def follows_primary(self) -> bool:
        """Whether a tracked script seems to ask for its node's role, so that the address moves with the primary."""
        scripts = [tracked.script for tracked in self.tracked_scripts if tracked.script]
        return any(_ASKS_FOR_ROLE.search(self.keepalived.script_code(script) or "") for script in scripts)

    @property
    def may_track_a_service(self) -> bool:
        """Whether the instance or its sync group tracks a script, process or file, whose failure may move the address.

        This is also True if a relevant block could not be parsed completely.
        """
        owners = [self.statement]
        if self.group:
            names = _members(self.group)
            owners = [
                self.group,
                *(peer.statement for peer in self.keepalived.instances if peer.name in names),
            ]
        blocks = [
            block
            for owner in owners
            for keyword in ("track_script", "track_process", "track_file")
            for block in owner.all(keyword)
        ]
        is_complete = all(statement.is_complete for statement in (*owners, *blocks))
        return not is_complete or any(block.block for block in blocks)


def _members(group: KeepalivedStatement) -> list[str]:
    return [name for line in group.inside("group") for name in line.words]


@dataclass(eq=False)
class KeepalivedConfig:
    """The configuration of one keepalived. ``service`` is None if ``keepalived_in`` parsed the file by itself."""

    file: KeepalivedFile
    service: HostService | None = None

    @property
    def host_name(self) -> str:
        """The name of keepalived's host, or "" if that is not known."""
        return self.service.host.name if self.service else ""

    @cached_property
    def global_settings(self) -> FileSettings:
        """The keywords of ``global_defs``."""
        root = self.file.root
        return _settings(next(iter(root.all("global_defs")), root), root.inside("global_defs"))

    @cached_property
    def instances(self) -> list[VrrpInstance]:
        """The VRRP instances. If two have the same name, the first is used."""
        by_name: dict[str, VrrpInstance] = {}
        for statement in self.file.root.all("vrrp_instance"):
            by_name.setdefault(statement.argument, VrrpInstance(self, statement))
        return list(by_name.values())

    @cached_property
    def groups(self) -> dict[str, KeepalivedStatement]:
        """The ``vrrp_sync_group`` of each instance that has one, by the instance's name."""
        return {name: group for group in self.file.root.all("vrrp_sync_group") for name in _members(group)}

    @cached_property
    def scripts(self) -> dict[str, VrrpScript]:
        """The ``vrrp_script`` blocks, by name. If two have the same name, the first is used."""
        by_name: dict[str, VrrpScript] = {}
        for statement, position in self._positions.items():
            if statement.keyword == "vrrp_script":
                by_name.setdefault(statement.argument, VrrpScript(statement, position))
        return by_name

    @cached_property
    def _positions(self) -> dict[KeepalivedStatement, int]:
        return {statement: position for position, statement in enumerate(self.file.root.block)}

    def script_code(self, script: VrrpScript) -> str | None:
        """Return a script's command line, followed by the text of the files that it runs.

        Return None if the user did not supply one of those files. System programs do not have to be supplied.
        """
        files = self.service.host.files if self.service else {}
        texts = [script.command.text]
        for call in invocations(script.command.text):
            if call.program in files:
                texts.append(code_of(files[call.program].as_written.text))
            elif posixpath.dirname(call.program) not in _SYSTEM_DIRECTORIES or call.program.endswith(".sh"):
                return None
        return "\n".join(texts)

    def scripts_tracked_by(self, owner: KeepalivedStatement) -> Iterator[TrackedScript]:
        """Yield the lines in the ``track_script`` of an instance or a sync group."""
        for line in owner.inside("track_script"):
            script, name = self.scripts.get(line.keyword), _setting(line, line.keyword)
            weight = replace(name, path=("weight",), value="".join(line.words[2:3]) or None)
            if script and line.argument != "weight":
                weight = script.settings["weight"]
            is_late = script is not None and script.position > self._positions[owner]
            yield TrackedScript(name, owner, script, is_late, weight)

    @property
    def commands(self) -> list[FileSetting]:
        """The commands of keepalived's scripts and notifications."""
        return [command for command, _account in self.commands_with_accounts]

    @property
    def commands_with_accounts(self) -> list[tuple[FileSetting, tuple[str, ...]]]:
        """Each command, with as much as the file states of the user and the group that run it."""
        defaults = [
            line.words[1:3] for line in self.file.root.inside("global_defs") if line.keyword == "script_user"
        ]
        default = defaults[-1] if defaults else ()
        scripts = []
        for script in self.scripts.values():
            if script.command:
                users = script.statement.all("user")
                scripts.append((script.command, users[-1].words[1:3] if users else default))
        owners = [*self.file.root.all("vrrp_instance"), *self.file.root.all("vrrp_sync_group")]
        lines = [line for owner in owners for line in owner.block if _NOTIFY.fullmatch(line.keyword)]
        # Only the first argument is the command. A second argument names the user who runs it.
        notifications = [(_setting(line, line.argument), line.words[2:4] or default) for line in lines]
        return [*scripts, *notifications]

    @property
    def virtual_ipv4_addresses(self) -> list[str]:
        """The IPv4 addresses that keepalived may hold, without prefixes."""
        return [
            address for instance in self.instances for address in instance.addresses if ":" not in address
        ]

    @property
    def failback_s(self) -> float:
        """The longest time that keepalived takes to reclaim an address after the tracked service has recovered."""
        rise_s = max((script.time_to_rise_s for script in self.scripts.values()), default=1)
        # VRRP waits for three advert intervals plus a skew time of up to one more interval.
        waits_s = (
            4 * instance.advert_interval_s + number_of(instance.settings["preempt_delay"])
            for instance in self.instances
        )
        return rise_s + max(waits_s, default=0)


def keepalived_of(service: HostService) -> KeepalivedConfig:
    """Return the configuration that the user wrote for a service."""
    host = service.host
    if service.config not in host.files:
        return keepalived_in(Source("", ""))
    stated_id = re.search(r" (?:-i ?|--config-id[= ])(\S+)", " ".join(service.argv))
    host_id = stated_id[1] if stated_id else host.name
    file = parse_keepalived(service.config, host.files, lambda path: host.files[path].as_written, host_id)
    return KeepalivedConfig(file, service)


def keepalived_in(source: Source, host_id: str = "") -> KeepalivedConfig:
    """Return the configuration in one file, without those that it includes."""
    return KeepalivedConfig(parse_keepalived(source.file, (), lambda _: source, host_id))


def peers_of(instance: VrrpInstance, configurations: Sequence[KeepalivedConfig]) -> list[VrrpInstance]:
    """Return ``instance``, and one instance from each other configuration that shares an address with it."""
    router_id, peers = number_of(instance.settings["virtual_router_id"]), list[VrrpInstance]()
    for keepalived in configurations:
        if keepalived is instance.keepalived:
            peers.append(instance)
            continue
        sharing = [other for other in keepalived.instances if {*other.addresses} & {*instance.addresses}]
        same_router = [
            other for other in sharing if number_of(other.settings["virtual_router_id"]) == router_id
        ]
        peers += (same_router or sharing)[:1]
    return peers
