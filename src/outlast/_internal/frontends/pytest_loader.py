"""The entry point that pytest loads. It registers ``outlast.pytest_plugin``, whose former name is ``holdfast``."""

from __future__ import annotations

from importlib.metadata import entry_points
from typing import TYPE_CHECKING

from outlast._internal.base.former_name import FORMER_NAME, is_former_release_installed

if TYPE_CHECKING:
    import pytest


def pytest_addhooks(pluginmanager: pytest.PytestPluginManager) -> None:
    """Register the plugin. If the old Holdfast release is installed, its pytest plugin is replaced.

    ``-p no:holdfast`` also disables Outlast's plugin, unless another plugin named ``holdfast`` is installed.
    """
    if is_former_release_installed():
        # Register a placeholder under the old plugin's name, so that pytest does not load that plugin. Blocking the
        # name would not be enough, because `-p holdfast` unblocks it.
        if pluginmanager.has_plugin(FORMER_NAME):
            pluginmanager.unregister(name=FORMER_NAME)
        pluginmanager.register(object(), FORMER_NAME)
    elif pluginmanager.is_blocked(FORMER_NAME) and not entry_points(group="pytest11", name=FORMER_NAME):
        return
    pluginmanager.import_plugin("outlast.pytest_plugin")
