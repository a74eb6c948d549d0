"""Keeps the files and the result of each run of ``bench detection``, so that the benchmark can resume."""

from __future__ import annotations

import hashlib
import json
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict
from pathlib import Path

from pydantic import TypeAdapter

import outlast
from benchmarks.detection_cases import DetectionCorpus
from benchmarks.detection_runs import DetectionRun
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.files import write_atomic
from outlast._internal.lab.hosts.state import state_folder


class DetectionStore:
    """Gives each run a directory that is named after digests of Outlast's code and of the run's input."""

    def __init__(self, corpus: DetectionCorpus, *, resume: bool) -> None:
        self._corpus, self._resume, self._code = corpus, resume, code_digest()
        self.folder = state_folder() / "detection" / self._code
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)

    def prepare(
        self, cluster: str, names: Sequence[str], options: object, *, only_drift: bool = False
    ) -> Path:
        """Return a directory of hosts with the named changes, for a run with ``options``. Raises ConfigError."""
        with tempfile.TemporaryDirectory(dir=self.folder) as scratch:
            built = Path(scratch, cluster)
            self._corpus.build(cluster, names, built, only_drift=only_drift)
            files = self.folder / _digest(Path(scratch), built.rglob("*"), repr(options)) / cluster
            files.parent.mkdir(exist_ok=True)
            try:
                built.rename(files)
            except OSError:
                if not files.is_dir():  # otherwise, this or another process has prepared the same files
                    raise
        return files

    def result(self, files: Path, run: Callable[[], DetectionRun]) -> DetectionRun:
        """Return the stored result for prepared files if the benchmark resumes. Otherwise, run and store it."""
        file = files.with_name("result.json")
        if self._resume and file.exists():
            return TypeAdapter(DetectionRun).validate_json(file.read_text())
        began_s = time.monotonic()
        result = run()
        result.took_s = round(time.monotonic() - began_s, 1)
        if code_digest() != self._code:
            raise UnavailableError(
                "Outlast's code changed during the benchmark",
                hint="run it in a checkout that you do not edit",
            )
        write_atomic(file, json.dumps(asdict(result), indent=1))
        return result


def code_digest() -> str:
    package = Path(outlast.__file__).parent
    sources = [path for path in package.rglob("*") if "__pycache__" not in path.parts]
    return _digest(package, sources, Path(__file__).with_name("detection_runs.py").read_text())


def _digest(root: Path, paths: Iterable[Path], extra: str) -> str:
    digest = hashlib.sha256(extra.encode())
    for path in sorted(paths):
        digest.update(f"\0{path.relative_to(root)}\0{path.lstat().st_mode}\0".encode())
        if path.is_symlink():
            digest.update(bytes(path.readlink()))
        elif path.is_file():
            digest.update(path.read_bytes())
    return digest.hexdigest()[:12]
