"""Reports the error that stopped a command: on stderr and, with ``--json``, also as a JSON document on stdout."""

from __future__ import annotations

import errno
import io
import traceback
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import Final

import click

from outlast._internal.base.errors import OutlastError, UnavailableError
from outlast._internal.base.secrets import redacted_log, secrets_in
from outlast._internal.frontends.cli.options import own_words
from outlast._internal.frontends.cli.output import MANNER, print_json

USAGE: Final = 64
OUR_FAULT: Final = 70
INTERRUPTED: Final = 130
DISK_FULL: Final = (errno.ENOSPC, errno.EDQUOT)
REFUSED: Final = (
    errno.EACCES,
    errno.EROFS,
    errno.ENOTDIR,
    errno.EISDIR,
    errno.ELOOP,
    errno.ENAMETOOLONG,
)
"""File system errors that indicate a bad path from the user, not a bug, even if no command handles them."""


@dataclass(frozen=True, slots=True)
class CommandFailure:
    """Why a command ended early, in the form that ``--json`` prints.

    Attributes:
        kind: ``usage``, ``interrupted``, ``disk-full``, ``refused`` or ``bug``. For an error from errors.py, it
            is the class name in lower case without "Error", such as ``config``, ``unavailable`` or ``cluster``.
        key: The setting or the option that caused the error.
        line: The line in ``file``, starting at 1.
    """

    kind: str
    message: str
    file: str | None = None
    key: str | None = None
    line: int | None = None
    hint: str | None = None


def _has_own_kind(error_class: type) -> bool:
    """Return whether an error class has its own ``kind`` in the output.

    A class uses the kind of a base class if its name starts with an underscore, or if it sets
    ``has_own_kind = False``.
    """
    return not error_class.__name__.startswith("_") and bool(vars(error_class).get("has_own_kind", True))


def failure_of(error: BaseException) -> tuple[CommandFailure, int]:
    """Return the user-facing description of an error, and the exit code."""
    if isinstance(error, click.ClickException):
        return _usage(error), USAGE
    if isinstance(error, OutlastError):
        public = next(filter(_has_own_kind, type(error).__mro__))
        kind = public.__name__.removesuffix("Error").lower()
        file, key, line = (getattr(error, name, None) for name in ("file", "key", "line"))
        return CommandFailure(kind, error.message, file, key, line, error.hint), error.exit_code
    if isinstance(error, KeyboardInterrupt | click.Abort):
        hint = (
            "run 'outlast ls labs' to see which labs are still running, and 'outlast heal' to remove faults"
        )
        return CommandFailure("interrupted", "interrupted", hint=hint), INTERRUPTED
    if isinstance(error, OSError) and error.errno in DISK_FULL:
        message = f"the disk is full: {error.filename or error}"
        return CommandFailure(
            "disk-full",
            message,
            hint="free up some space, or set OUTLAST_STATE to a directory on another disk",
        ), USAGE
    if isinstance(error, OSError) and error.errno in REFUSED and error.filename is not None:
        message = f"{str(error.filename)[:200]}: {error.strerror}"
        return CommandFailure("refused", message, hint="check the path and its permissions"), USAGE
    return _unexpected(error)


def _unexpected(error: BaseException) -> tuple[CommandFailure, int]:
    """Describe a crash. It is a bug in Outlast, unless a library is too old."""
    from outlast._internal.frontends.cli.outdated_libraries import outdated_libraries  # slow to import

    if outdated := outdated_libraries():
        hint = "install Outlast and your application in separate virtual environments, and check PYTHONPATH"
        return CommandFailure("unavailable", "; ".join(outdated), hint=hint), USAGE
    place = traceback.extract_tb(error.__traceback__)[-1]
    message = f"internal error in Outlast: {type(error).__name__}: {error} ({place.filename}:{place.lineno})"
    return CommandFailure(
        "bug", message, hint="please report this bug; rerun with -v to see the traceback"
    ), OUR_FAULT


def _usage(error: click.ClickException) -> CommandFailure:
    context = getattr(error, "ctx", None)
    param = getattr(error, "param", None)
    key = getattr(error, "option_name", None) or (param.opts[0] if isinstance(param, click.Option) else None)
    hint = None if context is None else f"{context.command_path} --help"
    return CommandFailure("usage", error.format_message(), key=key, hint=hint)


def _hide_secrets(text: str, arguments: Sequence[str]) -> str:
    secrets = secrets_in(list(arguments))
    # Other messages are left alone, because advice about passwords can look like a password.
    return redacted_log(text, secrets) if any(secret in text for secret in secrets) else text


def without_secrets(failure: CommandFailure, arguments: Sequence[str]) -> CommandFailure:
    """Return a failure without the secrets that it quotes from the command's arguments."""
    shown = partial(_hide_secrets, arguments=arguments)
    return replace(
        failure,
        message=shown(failure.message),
        file=failure.file and shown(failure.file),
        key=failure.key and shown(failure.key),
        hint=failure.hint and shown(failure.hint),
    )


def print_failure(error: BaseException, arguments: Sequence[str]) -> int:
    """Print why a command ended early, also as JSON if ``arguments`` has ``--json``. Return the exit code."""
    shown = partial(_hide_secrets, arguments=arguments)
    failure, code = failure_of(error)
    failure = without_secrets(failure, arguments)
    if MANNER.verbose and code not in (USAGE, INTERRUPTED):
        click.echo(shown("".join(traceback.format_exception(error))), err=True, nl=False)
    if isinstance(error, click.ClickException):
        usage = io.StringIO()
        error.show(usage)
        click.echo(shown(usage.getvalue()), err=True, nl=False)
    else:
        _complain(failure)
    if "--json" in own_words(arguments):
        document = asdict(failure)
        if isinstance(error, UnavailableError) and not error.is_skippable:
            document["skippable"] = False
        print_json({"error": document})
    return code


def _complain(failure: CommandFailure) -> None:
    """Print an error and its hint to stderr, without interpreting markup."""
    from rich.text import Text  # Imported here, so that a successful command does not have to load Rich.

    from outlast._internal.frontends.cli.console import ERR
    from outlast._internal.results.report.literal import literal_text

    ERR.print(Text.assemble(("error: ", "bold red"), literal_text(failure.message)))
    if failure.hint:
        ERR.print(Text.assemble(("hint: ", "bold"), literal_text(failure.hint)))
