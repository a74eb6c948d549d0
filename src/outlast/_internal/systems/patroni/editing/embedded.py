"""Edits a patroni.yml that is embedded in a Compose file, in an environment variable or under ``configs``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from textwrap import dedent, indent
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.postgres.editing.editor import ConfigEditor, SettingsChange, Texts, untested
from outlast._internal.systems.patroni.editing.changes import (
    enables_watchdog,
    parameter_checks,
    shared_and_own,
)
from outlast._internal.systems.patroni.editing.files import PatroniEditor
from outlast._internal.systems.patroni.editing.restarts import with_ctl_config
from outlast._internal.translate.compose.editing import BEFORE_RECREATE, RECREATE

_BLOCK: Final = re.compile(
    r"^( *)(\S.*: +(?:&\S+ +)?\|[-+]? *\n)((?: *\n)*(\1 +).*(?:\n+\4.*)*)", re.MULTILINE
)
_SECTION: Final = re.compile(r"^(bootstrap|restapi|scope):", re.MULTILINE)
_DEVICE: Final = (
    "Give each database container a watchdog device that Patroni can write to, also after a reboot. The device "
    "resets the whole host, and two containers cannot share it."
)
_VOLUMES: Final = (
    "Check that each data directory is on a volume, or recreating its container erases it. Switch over before you "
    "recreate the primary, which pauses writes."
)


class EmbeddedEditor(ConfigEditor):
    """Edits each patroni.yml that is embedded in a Compose file as if it were a separate file."""

    formats = ("compose",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield the files with every embedded patroni.yml edited and its indentation preserved."""
        yield {
            source.file: _BLOCK.sub(partial(_edited, source.file, change), source.text) for source in sources
        }

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the rollout steps. Changes outside Patroni's dynamic configuration need new containers."""
        blocks = [
            Source(source.file, dedent(block[3]))
            for source in sources
            for block in _BLOCK.finditer(source.text)
        ]
        steps, edits = shared_and_own([block for block in blocks if _SECTION.search(block.text)], change)
        if edits:
            steps += BEFORE_RECREATE
            steps += map(untested, [*([_DEVICE] if enables_watchdog(change) else []), _VOLUMES, RECREATE])
        return with_ctl_config([*steps, *parameter_checks(change)])


def _edited(file: str, change: SettingsChange, block: re.Match[str]) -> str:
    text = dedent(block[3])
    if not _SECTION.search(text):
        return block[0]
    edited = next(PatroniEditor().edits([Source(file, text)], change))[file]
    return block[1] + block[2] + indent(edited, block[4])
