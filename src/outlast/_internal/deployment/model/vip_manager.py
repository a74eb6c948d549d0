"""The effective settings of vip-manager: flags override ``VIP_*`` variables, which override the file.

Source: vip-manager's vipconfig/config.go.
"""

from __future__ import annotations

from dataclasses import dataclass

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.yaml import read_yaml
from outlast._internal.deployment.model.command_line import ServiceCommand
from outlast._internal.deployment.services import HostService


@dataclass(eq=False, slots=True)
class VipManager:
    """The configuration of one vip-manager process. ``failure`` is the error if its file does not parse."""

    settings: FileSettings
    failure: ConfigError | None = None

    @property
    def watches_store(self) -> bool:
        """Whether vip-manager reads the leader key from the DCS, instead of asking Patroni's REST API."""
        return self.settings["dcs-type"].word != "patroni"


def vip_manager_of(service: HostService) -> VipManager:
    """Return the vip-manager that a service runs."""
    host = service.host
    manager = VipManager(
        FileSettings(FileSetting("vip-manager", host.origin_of(service.config), 1), host=host.name)
    )
    if service.config.endswith((".yml", ".yaml", ".json")):
        try:
            manager.settings.entries |= read_yaml(
                host.files[service.config].as_written, "vip-manager"
            ).entries
        except ConfigError as error:
            manager.failure = error
    command = ServiceCommand(service)
    for name, setting in command.variables("VIP_").items():
        manager.settings.entries[name.removeprefix("VIP_").lower().replace("_", "-")] = setting
    manager.settings.entries |= dict(command.flags(("verbose",)))
    return manager
