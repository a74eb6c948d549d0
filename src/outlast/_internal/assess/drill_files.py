"""Writes the drill files that an assessment runs and stores."""

from __future__ import annotations

import contextlib
import json
import os
import tempfile
from pathlib import Path

from outlast._internal.assess.cases import Trial, setting_texts
from outlast._internal.base.config.document import read_document
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.private_files import write_private
from outlast._internal.base.secrets import redacted_value, secrets_in
from outlast._internal.lab.interfaces.registry import system


class DrillFiles:
    """Writes the drill files into an assessment's directory.

    They contain secrets until ``remove_secrets`` is called.
    """

    def __init__(self, store: Path) -> None:
        self._store = store
        self._count = 0
        self._packed: dict[tuple[str, ...], list[str]] = {}
        self._opened = contextlib.ExitStack()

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
        write_private(file, written_drill(experiment.drill, None if experiment.place else experiment.spec))
        trial.file = str(file)

    def packed_option(self, trial: Trial) -> list[str]:
        """Return the ``--packed`` arguments that pass an archive of the user's files to a run, on any machine.

        Return [] if the cluster needs no such files. Raises ConfigError.
        """
        if (key := setting_texts(trial.settings)) not in self._packed:
            spec, option = trial.experiment.spec, []
            if content := system(spec.system).packed_files(spec):
                # The archive contains passwords, so use an unnamed file, which not even SIGKILL can leave behind.
                file = self._opened.enter_context(tempfile.TemporaryFile())  # noqa: SIM115
                file.write(content)
                file.flush()
                option = ["--packed", f"/proc/{os.getpid()}/fd/{file.fileno()}"]
            self._packed[key] = option
        return self._packed[key]

    def remove_secrets(self) -> None:
        """Delete the copies of the user's files, and rewrite the cluster and the drills without their secrets.

        A file that cannot be read or rewritten, such as one that is too large to load, is deleted.
        """
        self._opened.close()
        for path in (*self._store.glob("*.yaml"), *self._store.glob("drills/*.yaml")):
            try:
                if secrets_in(document := read_document(path).data):
                    path.write_text(json.dumps(redacted_value(document), indent=2))
            except (ConfigError, OSError):
                with contextlib.suppress(OSError):
                    path.unlink()
