"""What commands print, and how they end.

Data goes to stdout, everything else to stderr. ``--json`` prints one document. Exit: 0 pass, 1 fail, 2 unknown or
invalid, 64 bad usage or configuration, 70 our own fault, 130 interrupted, 141 when the reader of our
output went away before its end (as the shell says of a program that SIGPIPE ended).
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
import signal
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

from outlast.errors import ConfigError
from outlast.report.literal import literal

if TYPE_CHECKING:
    from outlast.history.history import JSON


def open_closed_streams() -> None:
    """Put /dev/null where our input, output or errors were closed, so that no file of ours takes their numbers."""
    for number, name, mode in ((0, "stdin", "r"), (1, "stdout", "w"), (2, "stderr", "w")):
        if getattr(sys, name) is None:
            descriptor = os.open(os.devnull, os.O_RDWR)
            if descriptor != number:
                os.dup2(descriptor, number)
                os.close(descriptor)
            setattr(sys, name, open(number, mode, closefd=False))  # noqa: SIM115 - it lives as long as we do


open_closed_streams()


@dataclass(slots=True)
class Manner:
    """How stderr is written, for the whole program.

    verbose: with tracebacks. quiet: errors only. as_json: one JSON document a line.
    """

    verbose: bool = False
    quiet: bool = False
    as_json: bool = False


MANNER: Final = Manner()


def log_line(level: str, message: str) -> None:
    """Write a line to stderr as JSON: ``{"time", "level", "message"}``. level: info, warning, error or hint."""
    entry = {"time": datetime.now(UTC).isoformat(timespec="milliseconds"), "level": level, "message": message}
    sys.stderr.write(json.dumps(entry) + "\n")


def warn(message: str) -> None:
    """Write a warning to stderr, in the manner that the command line asked for."""
    if MANNER.quiet:
        return
    if MANNER.as_json:
        log_line("warning", message)
    else:
        sys.stderr.write(f"warning: {literal(message)}\n")


EXIT_CODES: Final[Mapping[str, int]] = {"pass": 0, "fail": 1, "unknown": 2, "invalid": 2}
"""By verdict."""

T = TypeVar("T")


def _check_outputs(sources: Sequence[str], html_file: str | None, junit_file: str | None) -> None:
    """Raise ConfigError for a report that cannot be written, or that would overwrite an input or the other report."""
    if html_file is not None:
        from outlast.report.html.write import check_page_file

        check_page_file(Path(html_file))
    taken = {Path(source).resolve() for source in sources if "\0" not in source}
    for option, file in (("--html", html_file), ("--junit", junit_file)):
        if file is None:
            continue
        if (path := Path(file).resolve()) in taken:
            raise ConfigError(
                f"{file} is already used as an input or output, and would be overwritten", key=option
            )
        if (
            not file.startswith("/dev/")
            and path.is_file()
            and path.suffix not in (".html", ".htm", ".xml")
            and not _is_markup(path)
        ):
            raise ConfigError(
                f"{file} is not a report, and would be overwritten", key=option, hint="use another name"
            )
        taken.add(path)


def _is_markup(path: Path) -> bool:
    with contextlib.suppress(OSError), path.open("rb") as file:
        return file.read(5).lower() in (b"", b"<?xml", b"<!doc")
    return False


def write_file(path: str, text: str, *, private: bool = False) -> None:
    """Write an OutputFile and make the folders it is in. private: nobody but its owner may read it.

    Raises ConfigError when that cannot be done after all.
    """
    try:
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        if private:
            Path(path).touch(mode=0o600)
        Path(path).write_text(text)
    except OSError as error:
        raise ConfigError(f"cannot write this file: {error.strerror}", file=path) from error


def print_json(document: JSON) -> None:
    """Print one JSON document to stdout."""
    sys.stdout.write(json.dumps(document, indent=2 if sys.stdout.isatty() else None) + "\n")
    sys.stdout.flush()


def say(text: str) -> None:
    """Print a line for a person to stdout, taken literally: no markup in names or messages has an effect."""
    sys.stdout.write(f"{literal(text)}\n")


def run_async(work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to its end; SIGTERM and Ctrl-C cancel it, and it is let clean up."""
    import asyncio  # here: --help and --version would take a third longer

    async def guarded() -> T:
        task = asyncio.current_task()
        assert task is not None
        loop = asyncio.get_running_loop()
        stopped = False

        def stop() -> None:
            nonlocal stopped
            if not stopped:  # once: a second signal must not interrupt the cleaning up
                stopped = True
                task.cancel()

        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
            with contextlib.suppress(NotImplementedError, RuntimeError):
                loop.add_signal_handler(number, stop)
        try:
            return await work
        except asyncio.CancelledError:
            if stopped:
                raise KeyboardInterrupt from None
            raise

    return asyncio.run(guarded())


def asynchronous(command: Callable[..., Coroutine[Any, Any, object]]) -> Callable[..., object]:
    """Make a click command of a coroutine function."""

    @functools.wraps(command)
    def call(*args: object, **kwargs: object) -> object:
        return run_async(command(*args, **kwargs))

    return call
