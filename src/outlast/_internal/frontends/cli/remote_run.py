"""Packs a run on the user's machine, and runs it on another machine that has none of the user's files.

    python -m MODULE pack PARCEL ARGUMENTS…       reads the inputs of ``outlast ARGUMENTS``, and writes them to PARCEL
    python -m MODULE run DIRECTORY                runs the parcel in DIRECTORY, and keeps all its files there

Both steps run the real command, so the inputs and the Repeat command are those of a local run. A parcel is a pickle,
like everything else that a Dask worker receives.
"""

from __future__ import annotations

import os
import pickle
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NoReturn

import click

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.input_copies import INPUT_COPIES
from outlast._internal.experiments.campaigns.memory_directory import use_as_state
from outlast._internal.experiments.campaigns.parcels import PARCEL, STORES
from outlast._internal.experiments.run_inputs import (
    INPUT_SOURCE,
    InputReader,
    RunInputs,
    checksum_builds,
    files_at,
    files_to_send,
    require_builds,
)
from outlast._internal.frontends.cli.main import run
from outlast._internal.frontends.cli.output import print_json
from outlast._internal.frontends.cli.worker_exit import exit_on_sigterm
from outlast._internal.lab.hosts.state import RUNS
from outlast._internal.lab.interfaces.registry import system

_SENT_VARIABLES: Final = ("OUTLAST_FETCH", "OUTLAST_POSTGRESQL")
_OPTION_VARIABLES: Final = ("OUTLAST_DRILL_", "OUTLAST_CHAOS_", "OUTLAST_SEARCH_")


@dataclass(frozen=True, slots=True)
class Parcel:
    """A command with all its inputs. It contains the user's passwords.

    Attributes:
        configuration: The cluster's configuration files, as ``System.packed_files`` returns them.
        files: The content of each other file, by the path in the settings. A directory maps names to contents.
        variables: The user's environment variables that affect a run.
        builds: The checksum of each program that ``--bin`` names.
    """

    arguments: list[str]
    inputs: RunInputs
    configuration: bytes
    files: Mapping[Path, bytes | dict[str, bytes]]
    variables: Mapping[str, str]
    builds: Mapping[str, str]


def pack(file: Path, arguments: list[str]) -> int:
    """Run a command only until it has read its inputs, and write them to a file. Return the exit code."""

    def write_and_exit(read: InputReader) -> NoReturn:
        inputs = read()
        spec = inputs.cluster
        parcel = Parcel(
            arguments=_without_packed_option(arguments),
            inputs=inputs,
            configuration=system(spec.system).packed_files(spec) if spec else b"",
            files={path: _read_content(path.expanduser()) for path in files_to_send(inputs)},
            variables={name: os.environ[name] for name in _SENT_VARIABLES if name in os.environ},
            builds=checksum_builds(inputs),
        )
        with file.open("wb") as opened:
            pickle.dump(parcel, opened)
        print_json({"packed": True})
        raise click.exceptions.Exit(0)

    INPUT_SOURCE.set(write_and_exit)
    return run(arguments)


def _without_packed_option(arguments: list[str]) -> list[str]:
    if "--packed" not in arguments:
        return arguments
    position = arguments.index("--packed")
    return arguments[:position] + arguments[position + 2 :]


def _read_content(path: Path) -> bytes | dict[str, bytes]:
    try:
        if path.is_dir():
            return {file.name: file.read_bytes() for file in files_at(path)}
        return path.read_bytes()
    except OSError as error:
        raise ConfigError(f"cannot read the file: {error.strerror}", file=str(path)) from error


def run_parcel(directory: Path) -> int:
    """Run the packed command in a ``MemoryDirectory``, and return its exit code."""
    exit_on_sigterm()
    os.chdir(directory)
    use_as_state(directory)
    os.environ[RUNS] = str(directory / STORES)
    os.environ["OUTLAST_CHAOS_LOG_DIR"] = str(directory / STORES)
    tempfile.tempdir = str(directory)
    return run(_unpack(directory / PARCEL))


def _unpack(file: Path) -> list[str]:
    """Make this process use a parcel's inputs in place of this machine's files. Return the command's arguments."""
    with file.open("rb") as opened:
        parcel: Parcel = pickle.load(opened)
    file.unlink()
    _ignore_own_defaults()
    os.environ.update(parcel.variables)
    inputs, builds = parcel.inputs, parcel.builds

    def use_received(_read: InputReader) -> RunInputs:
        require_builds(inputs, builds)
        return inputs

    INPUT_SOURCE.set(use_received)
    INPUT_COPIES.by_path = {path: _write_copy(content) for path, content in parcel.files.items()}
    if parcel.configuration:
        # Imported here, because it is slow, and only a cluster that runs the user's files needs it.
        from outlast._internal.places.as_written.reading.known_stacks import receive

        receive(_write_copy(parcel.configuration))
    return parcel.arguments


def _ignore_own_defaults() -> None:
    """Drop this machine's defaults for the command's options. The user's own have already shaped the inputs."""
    os.environ["OUTLAST_CONFIG"] = os.devnull
    for name in list(os.environ):
        if name.startswith(_OPTION_VARIABLES) and name != "OUTLAST_CHAOS_LOG_DIR":
            del os.environ[name]


def _write_copy(content: bytes | dict[str, bytes]) -> Path:
    """Write a file, or a directory of files, below the working directory. Return its path."""
    directory = Path(tempfile.mkdtemp(dir=Path.cwd()))
    if isinstance(content, bytes):
        (directory / "copy").write_bytes(content)
        return directory / "copy"
    for name, member in content.items():
        (directory / name).write_bytes(member)
    return directory


if __name__ == "__main__":
    os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "4")  # as in the outlast command
    if sys.argv[1] == "pack":
        sys.exit(pack(Path(sys.argv[2]), sys.argv[3:]))
    sys.exit(run_parcel(Path(sys.argv[2])))
