"""Applies a settings change to patroni.yml or to the saved output of ``patronictl show-config``.

It also lists the ``patronictl`` commands that make the same change in a running cluster.

Source: Patroni documentation, "Patroni configuration", "patronictl" and "Watchdog support".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import dotted
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.yaml_editing import with_values
from outlast._internal.postgres.editing.editor import (
    ConfigEditor,
    SettingsChange,
    Texts,
    option_value,
    untested,
)
from outlast._internal.systems.patroni.editing.changes import dynamic_settings as dynamic_settings
from outlast._internal.systems.patroni.editing.changes import edit_config as edit_config
from outlast._internal.systems.patroni.editing.changes import (
    enables_watchdog,
    overridden,
    parameter_checks,
    shared_and_own,
)
from outlast._internal.systems.patroni.editing.changes import node_settings as node_settings
from outlast._internal.systems.patroni.editing.changes import node_tags as node_tags
from outlast._internal.systems.patroni.editing.changes import placed as placed
from outlast._internal.systems.patroni.editing.changes import value_at as value_at
from outlast._internal.systems.patroni.editing.restarts import restart_patroni, with_ctl_config

BOOTSTRAP_DCS: Final[Path] = ("bootstrap", "dcs")
WATCHDOG_DEVICE: Final = untested(
    "On every node, provide a watchdog device that survives reboots and that no other program holds open. For "
    'softdog, run "systemctl edit UNIT" and add two lines under [Service]: "ExecStartPre=-+/sbin/modprobe softdog" '
    'and "ExecStartPre=-+/bin/chown postgres /dev/watchdog". Then run those two commands once by hand.'
)
_DEVICE_CHECK: Final = untested(
    "On every node, check that the user who runs Patroni can use the device, and stop here if this fails: "
    "runuser -u postgres -- test -w /dev/watchdog && echo usable"
)
# In older Patroni releases, a reload keeps the NullWatchdog of a watchdog that was off. A node that requires a
# watchdog but cannot activate one cannot be the primary. Source: Watchdog.reload_config in Patroni's watchdog/base.py.
_NO_RELOAD: Final = "Do not reload Patroni, because that can demote the primary or prevent a failover."
RELOAD: Final = "reload Patroni: systemctl reload UNIT"


def _listed(settings: Mapping[Path, JsonValue]) -> str:
    return ", ".join(f"{dotted(path)} to {option_value(value)}" for path, value in settings.items())


def _activation(change: SettingsChange, edits: Sequence[str]) -> list[str]:
    """Return the steps that put edits of the nodes' own files into effect."""
    if not enables_watchdog(change):
        return [f"{edit}, and {RELOAD}" for edit in edits]
    return [
        WATCHDOG_DEVICE,
        _DEVICE_CHECK,
        f"{'. '.join(edits)}. {_NO_RELOAD}",
        *restart_patroni(change.after),
    ]


class PatroniEditor(ConfigEditor):
    """The editor of patroni.yml. Other editors reuse its steps for changing a running cluster."""

    formats = ("patroni",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield the files with ``bootstrap.dcs`` and the node-specific sections edited."""
        texts, dynamic, tags = {}, dynamic_settings(change), node_tags(change)
        for source in sources:
            document = source.yaml([]).data
            own = overridden(document, dynamic)
            values = own | node_settings(change) | tags.get(str(document.get("name")), {})
            if "bootstrap" in document:
                shared = {path: value for path, value in dynamic.items() if path not in own}
                values |= placed(document, BOOTSTRAP_DCS, shared)
            texts[source.file] = with_values(source.text, values)
        yield texts

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the steps for a running cluster, which does not read ``bootstrap.dcs`` again."""
        steps, edits = shared_and_own(sources, change)
        return with_ctl_config([*steps, *_activation(change, edits), *parameter_checks(change)])

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return manual steps: patronictl commands for dynamic settings, and edits of each patroni.yml."""
        dynamic = dynamic_settings(change)
        edits = [
            f"In the patroni.yml of {where}, set {_listed(settings)}"
            for where, settings in {"every node": node_settings(change), **node_tags(change)}.items()
            if settings
        ]
        if shadowed := [dotted(path) for path in dynamic if path[0] == "postgresql"]:
            edits.append(f"If the patroni.yml of a node sets {' or '.join(shadowed)}, change it there too")
        return with_ctl_config(
            [*edit_config(change, dynamic), *_activation(change, edits), *parameter_checks(change)]
        )


class ShowConfigEditor(ConfigEditor):
    """The editor of a saved dynamic configuration."""

    formats = ("patronictl",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield the files with the dynamic settings written at the top level of each document."""
        settings = dynamic_settings(change)
        yield {
            source.file: with_values(source.text, placed(source.yaml([]).data, (), settings))
            for source in sources
        }

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the steps for a running cluster. Editing the saved copy does not affect the cluster."""
        return PatroniEditor().steps(change)
