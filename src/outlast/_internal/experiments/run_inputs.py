"""What a run reads from the user's machine, and which of it can be sent to another machine."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.config import ClusterSpec, DrillSpec, data_paths
from outlast._internal.base.config.sections import SECTIONS
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.programs import ReadsUserFiles, RunsProgram
from outlast._internal.lab.hosts.runtimes import DOCKER
from outlast._internal.lab.interfaces.builds import program_of

SENT_BYTES_MAX: Final = 1 << 30
"""The limit on the files of one run. They pass through the memory of the scheduler and of a worker."""
_RUN_HERE: Final = "omit --executor to run on this machine"


@dataclass(frozen=True, slots=True)
class RunInputs:
    """What a command has read from the files that its arguments name.

    A drill has ``cluster`` and ``drill``, chaos has only ``cluster``, and a simulation has only the text ``batch``.
    """

    cluster: ClusterSpec | None = None
    drill: DrillSpec | None = None
    batch: str = ""


InputReader = Callable[[], RunInputs]

INPUT_SOURCE: ContextVar[Callable[[InputReader], RunInputs] | None] = ContextVar("input_source", default=None)
"""Takes over ``read_inputs`` in a process that packs a run for another machine, or has received one."""


def read_inputs(read: InputReader) -> RunInputs:
    """Return a run's inputs. Every command that an executor runs must read its files through this function."""
    source = INPUT_SOURCE.get()
    return read() if source is None else source(read)


def files_to_send(inputs: RunInputs) -> list[Path]:
    """Return the files and directories that the run opens later, as its settings name them.

    Raises ConfigError if the run needs anything that cannot be sent.
    """
    paths: list[Path] = []
    if inputs.cluster is not None:
        _refuse_containers(inputs.cluster)
        paths += map(Path, SECTIONS[data_paths.KEY].of(inputs.cluster))
    if inputs.drill is not None:
        paths += _workload_files(inputs.drill)
    if sum(map(_size_bytes, paths)) > SENT_BYTES_MAX:
        raise ConfigError(
            f"cannot send more than {SENT_BYTES_MAX >> 30} GiB of files with a run",
            file=str(max(paths, key=_size_bytes)),
            hint=f"use less data, or {_RUN_HERE}",
        )
    return paths


def files_at(path: Path) -> list[Path]:
    """Return the file at ``path``, or the files of the pg_dump directory there. Raises OSError."""
    path = path.expanduser()
    candidates = sorted(path.iterdir()) if path.is_dir() else [path]
    return [file for file in candidates if file.is_file()]


def checksum_builds(inputs: RunInputs) -> dict[str, str]:
    """Return the checksum of each program in ``bin`` on this machine. Raises UnavailableError if one is missing."""
    spec = inputs.cluster
    if spec is None:
        return {}
    return {name: hashlib.sha256(Path(program_of(spec, name)).read_bytes()).hexdigest() for name in spec.bin}


def require_builds(inputs: RunInputs, checksums: Mapping[str, str]) -> None:
    """Raise unless this machine has the user's builds, which are installed on the workers and never sent."""
    for name, checksum in checksum_builds(inputs).items():
        if checksum != checksums[name]:
            raise ConfigError(
                "the Dask worker has a different build at this path",
                key=f"bin.{name}",
                hint=f"install the same build on every worker, or {_RUN_HERE}",
            )


def _refuse_containers(spec: ClusterSpec) -> None:
    """Raise ConfigError for the Docker runtime, whose daemon cannot see a worker's private directory in memory."""
    if spec.runtime == DOCKER:
        raise ConfigError(
            "a Dask worker cannot use the docker runtime, which could leave passwords on its disk",
            key="runtime",
            hint=f"use the netns runtime, or {_RUN_HERE}",
        )


def _workload_files(drill: DrillSpec) -> list[Path]:
    paths: list[Path] = []
    for workload in drill.workloads():
        kind = WORKLOADS[workload.name]
        if isinstance(kind, ReadsUserFiles) and not kind.runs_user_program(workload):
            paths += kind.user_files(workload)
        elif isinstance(kind, ReadsUserFiles | RunsProgram):
            raise ConfigError(
                "your own program or setup command cannot be sent to a Dask worker",
                key=f"workload.{workload.name}",
                hint=_RUN_HERE,
            )
    return paths


def _size_bytes(path: Path) -> int:
    try:
        files = files_at(path)
        if not files:
            raise ConfigError("found no regular file to send", file=str(path), hint="correct the path")
        return sum(file.stat().st_size for file in files)
    except OSError as error:
        raise ConfigError(f"cannot read the file: {error.strerror}", file=str(path)) from error
