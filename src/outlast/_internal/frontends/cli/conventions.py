"""Features that all commands share: examples, shell completion, common options and configured defaults.

An option's value comes from the command line, else from the environment (``OUTLAST_UP_PROFILE``), else from the
configuration file. Source: click's documentation, "Options", "Shell Completion"; XDG Base Directory Specification.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
from click.core import ParameterSource

from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.examples import EXAMPLES
from outlast._internal.frontends.cli.help_text import HelpContext
from outlast._internal.frontends.cli.output import MANNER
from outlast._internal.frontends.cli.value_type import ValueType
from outlast._internal.postgres.builds.fetch_consent import VARIABLE as FETCH_VARIABLE

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

_NAMED: Final[Mapping[tuple[str, str], str]] = {
    ("up", "what"): "presets",
    ("assess", "sources"): "presets",
    ("drill", "names"): "drills",
    ("suite", "name"): "suites",
    ("campaign", "what"): "drills",
    ("inject", "name"): "faults",
    ("load", "workload"): "workloads",
    ("report", "stores"): "runs",
    ("shrink", "run"): "runs",
    ("check", "sources"): "runs",
    ("show", "names"): "drills",
    ("", "lab"): "labs",
    ("", "system"): "presets",
}
"""Maps (command, parameter) to a KIND of ``outlast ls KIND``. The shell completes the parameter with those names.

An entry whose command is "" applies to every command.
"""

_START_CLUSTERS: Final = (
    "up",
    "assess",
    "drill",
    "suite",
    "chaos",
    "soak",
    "campaign",
    "search",
    "shrink",
    "tune",
    "matrix",
)
_RANKS: Final[dict[ParameterSource | None, int]] = {
    ParameterSource.DEFAULT_MAP: 1,  # the configuration file
    ParameterSource.ENVIRONMENT: 2,
    ParameterSource.COMMANDLINE: 3,
}


class Name(ValueType[str]):
    """A string parameter that the shell completes with the names that ``outlast ls KIND`` lists."""

    name = "text"

    def __init__(self, kind: str) -> None:
        self._kind = kind

    def convert(self, value: object, param: click.Parameter | None, context: click.Context | None) -> str:
        """Accept any string. The command validates it, because it may also take other values, such as a path."""
        return str(value)

    def shell_complete(
        self, context: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem]:
        # Imported here, because only shell completion needs these modules.
        from click.shell_completion import CompletionItem

        from outlast._internal.frontends.cli.tools.listing import KINDS

        names = [str(entry["name"]) for entry in KINDS[self._kind]()]
        return [CompletionItem(name) for name in names if name.startswith(incomplete)]


def verbosity_options(*, hidden: bool) -> list[click.Parameter]:
    """Return the options -v, -q and --log-format, which control the output on stderr."""

    def take(_context: click.Context, option: click.Parameter, value: bool | str | None) -> None:
        if value:
            setattr(MANNER, str(option.name).removeprefix("stderr_"), value != "text")

    option = partial(click.Option, callback=take, expose_value=False, hidden=hidden)
    formats = click.Choice(["text", "json"])
    return [
        option(
            ["-v", "--verbose"],
            is_flag=True,
            help="Print full reports, and where an unexpected error comes from.",
        ),
        option(["-q", "--quiet"], is_flag=True, help="Print results and errors only, no progress."),
        option(
            ["--log-format", "stderr_as_json"],
            type=formats,
            help="Format of progress and error messages on stderr.",
        ),
    ]


def _fetch_option() -> click.Option:
    """Return the ``--fetch`` option.

    It sets an environment variable, so that a campaign's child processes inherit it.
    """

    def take(context: click.Context, _option: click.Parameter, value: bool | None) -> None:
        if value is None:
            return
        if (before := os.environ.get(FETCH_VARIABLE)) is None:
            context.call_on_close(partial(os.environ.pop, FETCH_VARIABLE, None))
        else:
            context.call_on_close(partial(os.environ.update, {FETCH_VARIABLE: before}))
        os.environ[FETCH_VARIABLE] = "yes" if value else "no"

    about = "Download a missing program or version without asking, or never download it."
    return click.Option(["--fetch/--no-fetch"], default=None, callback=take, expose_value=False, help=about)


def equip(command: click.Command, name: str) -> None:
    """Add the common options, examples, environment variables and completion to a command. This is idempotent."""
    # Imported here, because listing the commands does not need this module.
    from outlast._internal.frontends.cli.options import ProgramCommand

    if command.context_class is not HelpContext and not isinstance(command, ProgramCommand):
        # A ProgramCommand does not get these options, because a program such as psql has its own -v and -q.
        command.params += verbosity_options(hidden=True)
    if command.context_class is not HelpContext and name in _START_CLUSTERS:
        command.params.append(_fetch_option())
    examples = "\n".join(f"  outlast {example}" for example in EXAMPLES[name])
    command.context_class = HelpContext
    command.epilog = f"\b\nExamples:\n{examples}"
    for param in command.params:
        kind = _NAMED.get((name, param.name or "")) or _NAMED.get(("", param.name or ""))
        if kind is not None and param.type is click.STRING:
            param.type = Name(kind)
        if isinstance(param, click.Option) and param.envvar is None:
            param.envvar = f"OUTLAST_{name}_{_long(param)}".replace("-", "_").upper()


def configuration_file() -> Path:
    """Return $OUTLAST_CONFIG, else outlast/config.toml in $XDG_CONFIG_HOME, else in ~/.config."""
    chosen = os.environ.get("OUTLAST_CONFIG")
    root = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
    return Path(chosen) if chosen else root / "outlast" / "config.toml"


def configured(is_command: Callable[[str], bool]) -> dict[str, Any]:
    """Return the settings in the configuration file by command and option, or {} if there is no such file.

    Raises:
        ConfigError: The file is not valid TOML, or a section is not the name of a command.
    """
    file = configuration_file()
    if not file.is_file():
        return {}
    import tomllib  # Imported here, because most users have no configuration file.

    from outlast._internal.base.config.document import read_text

    try:
        sections = tomllib.loads(read_text(file))
    except ValueError as error:
        raise ConfigError(f"cannot read the file: {error}", file=str(file)) from error
    for name, section in sections.items():
        if not isinstance(section, dict) or not is_command(name):
            raise ConfigError(
                "unknown command",
                file=str(file),
                key=name,
                hint='put each option in the section of its command, for example profile = "fast" under [up]',
            )
    return sections


def parameters(command: click.Command, options: Mapping[str, object]) -> dict[str, object]:
    """Translate the option names in a section of the configuration file into click's parameter names.

    Raises:
        ConfigError: The command does not have one of the options.
    """
    known = {_long(param): param.name for param in command.params if isinstance(param, click.Option)}
    for option in options:
        if option not in known:
            raise ConfigError(
                "unknown option for this command",
                file=str(configuration_file()),
                key=f"{command.name}.{option}",
                hint=f"run 'outlast {command.name} --help' to list its options",
            )
    return {str(known[option]): value for option, value in options.items()}


def _long(option: click.Option) -> str:
    """Return an option's longest name, without the leading dashes."""
    return max(option.opts, key=len).lstrip("-")


def takes_precedence(name: str, other: str, conflict: str) -> bool:
    """Return whether the parameter ``name`` overrides the parameter ``other``. Both must have a value.

    The command line overrides the environment, which overrides the configuration file. If both values come from the
    same source, this raises UsageError with the message ``conflict``.
    """
    context = click.get_current_context()
    rank, other_rank = (_RANKS.get(context.get_parameter_source(key), 0) for key in (name, other))
    if rank == other_rank:
        raise click.UsageError(f"{conflict}; omit one of them")
    return rank > other_rank
