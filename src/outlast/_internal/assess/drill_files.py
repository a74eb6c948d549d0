"""Writes the drill files that an assessment runs and stores."""

from __future__ import annotations

import contextlib
import json
from pathlib import Path

from outlast._internal.assess.cases import Trial
from outlast._internal.base.config.document import read_document
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.private_files import write_private
from outlast._internal.base.secrets import redacted_value, secrets_in


class DrillFiles:
    """Writes the drill files into an assessment's directory.

    They contain secrets until ``remove_secrets`` is called.
    """

    def __init__(self, store: Path) -> None:
        self._store = store
        self._count = 0

    def write(self, trial: Trial) -> None:
        """Write the trial's drill file, unless it has been written already.

        For a drill that runs in a lab, the file includes the cluster's spec.
        """
        if trial.file:
            return
        experiment = trial.experiment
        self._count += 1
        name = f"{self._count:02}-{experiment.drill.name}{'-remedy' if trial.settings else ''}.yaml"
        file = self._store / "drills" / name
        write_private(
            file, written_drill(experiment.drill, experiment.spec if experiment.place.has_labs else None)
        )
        trial.file = str(file)

    def remove_secrets(self) -> None:
        """Rewrite the cluster and the drills without their secrets.

        A file that cannot be read or rewritten, such as one that is too large to load, is deleted.
        """
        for path in (*self._store.glob("*.yaml"), *self._store.glob("drills/*.yaml")):
            try:
                if secrets_in(document := read_document(path).data):
                    path.write_text(json.dumps(redacted_value(document), indent=2))
            except (ConfigError, OSError):
                with contextlib.suppress(OSError):
                    path.unlink()
