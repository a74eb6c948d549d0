"""Edits pgpool.conf."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from outlast._internal.base.config.importers.base import Source
from outlast._internal.postgres.editing.conf_text import with_assignments
from outlast._internal.postgres.editing.editor import (
    ConfigEditor,
    SettingsChange,
    Texts,
    conf_value,
    untested,
)
from outlast._internal.systems.pgpool.settings import LEASE


def _activation(change: SettingsChange) -> str:
    """Return the instruction that activates the change: a reload if known to suffice, as a restart drops clients."""
    names = change.named("pgpool").keys() - {LEASE}
    if all(name.startswith(("health_check_", "sr_check_", "auto_failback")) for name in names):
        return untested("On every instance, run: pgpool reload")
    return untested(
        "Restart one Pgpool-II instance at a time, the watchdog leader last. Each restart disconnects its clients."
    )


class PgpoolEditor(ConfigEditor):
    """The editor of pgpool.conf."""

    formats = ("pgpool",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield the edited pgpool.conf files.

        Yield nothing if the change includes ``primary_lease``. That is Outlast's own setting for fencing an isolated
        primary, and pgpool.conf has no equivalent.
        """
        origins = {str(path[-1]): at for path, at in change.origins.items() if path[0] == "pgpool"}
        if LEASE not in change.named("pgpool"):
            yield with_assignments(sources, change.named("pgpool"), origins, "pgpool")

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the steps after the edit: repeat it on every instance, and reload or restart each one."""
        return ["Make this change on every Pgpool-II instance.", _activation(change)]

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return instructions for applying the change by hand.

        Outlast's own setting ``primary_lease`` stops a primary that has lost contact with Pgpool-II. Pgpool-II has no
        such feature, so the user is told to run an agent that does this.
        """
        settings = change.named("pgpool")
        lease_s = settings.pop(LEASE, None)
        lines = ", ".join(f"{name} = {conf_value(value)}" for name, value in settings.items())
        steps = [f"In every pgpool.conf, set {lines}.", _activation(change)] if lines else []
        if lease_s:
            steps.append(
                untested(
                    f"On each server, run an agent that stops the primary after {lease_s} s without contact with "
                    "Pgpool-II. Make your failover_command wait longer than that before it promotes a standby."
                )
            )
        return steps
