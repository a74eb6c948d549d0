"""The ``outlast`` program: its groups of commands, and how every error ends."""

from __future__ import annotations

import contextlib
import gc
import logging
import os
import sys
from collections.abc import Mapping
from importlib import import_module
from typing import Final

import click

import outlast
from outlast.cli import conventions
from outlast.cli.help_text import HelpContext
from outlast.cli.output import MANNER, warn
from outlast.former_name import FORMER_NAME, variable_warnings

READER_GONE: Final = 141
COLLECT_AFTER: Final = (20_000, 20, 20)
"""Allocations before the collector looks: imports make few cycles, and looking cost a tenth of a small command."""

GROUPS: Final[Mapping[str, Mapping[str, tuple[str, str]]]] = {
    "A cluster": {
        "up": ("lab.up", "Start a cluster in a new lab"),
        "status": ("lab.status", "Show roles, lags and ports; --dsn: of any PostgreSQL cluster"),
        "psql": ("lab.psql", "Open psql on the primary, or on a node"),
        "exec": ("lab.exec", "Run a program on a host"),
        "logs": ("lab.logs", "Show the last lines of the nodes' logs; -f: follow them"),
        "credentials": ("lab.credentials", "Show the generated passwords"),
        "down": ("lab.down", "Remove a lab and prove that nothing is left"),
        "attach": ("lab.attach", "Take a cluster of your own as a lab, only looking until you allow more"),
        "detach": ("lab.attach", "Forget a cluster that was attached"),
    },
    "Operate it": {
        "switchover": ("operate.primary_operations", "Move the primary while it is healthy"),
        "failover": ("operate.primary_operations", "Promote a standby, whether or not there is a primary"),
        "restart": ("operate.primary_operations", "Restart servers, standbys first"),
        "add-node": ("operate.node_operations", "Add a node while the cluster runs"),
        "remove-node": ("operate.node_operations", "Remove a standby while the cluster runs"),
        "reseed": ("operate.node_operations", "Copy the primary's data to a standby again"),
        "stop": ("operate.stop_start", "Stop a node; it stays stopped"),
        "start": ("operate.stop_start", "Start a stopped node"),
        "pause": ("operate.stop_start", "Pause the cluster manager: no automatic failover"),
        "resume": ("operate.stop_start", "Resume automatic failover"),
        "maintenance": ("operate.node_operations", "Take a standby out of service, or put it back"),
        "set": ("operate.node_operations", "Change PostgreSQL settings; restart only if needed"),
        "backup": ("operate.backups", "Back up the primary"),
        "backups": ("operate.backups", "List the backups and the archived WAL"),
        "restore": ("operate.backups", "Restore a backup to a new server, to any point in time"),
    },
    "Break it and judge": {
        "assess": ("experiments.assess", "Find what breaks your configuration, prove it, and verify a fix"),
        "drill": ("experiments.drills", "Run an experiment under load, and say what was lost"),
        "suite": ("experiments.suites", "Run drills and checks that belong together, for one verdict"),
        "chaos": ("experiments.chaos", "Inject random faults under load, heal them, judge the result"),
        "soak": ("experiments.soak", "Fail over for half an hour or for days, and compare every row"),
        "campaign": (
            "experiments.campaigns",
            "Run a drill many times at once: how often does it fail, and why?",
        ),
        "search": ("experiments.search", "Look for a schedule of faults that breaks a cluster"),
        "shrink": ("experiments.shrink", "Find the smallest schedule of faults that still fails"),
        "tune": ("experiments.tune", "Measure what a manager's timing forgives, and what it costs"),
        "matrix": ("experiments.matrices", "Run the same drills on several systems, side by side"),
        "load": ("experiments.load", "Run a recorded workload, without faults"),
        "inject": ("experiments.inject", "Inject one fault into a running lab"),
        "heal": ("experiments.inject", "Heal all injected faults"),
    },
    "Read what happened": {
        "report": ("results.stored_runs", "Show the report of a stored run; --html: as one page"),
        "check": ("results.histories", "Judge a stored run again, or any other history"),
        "export": ("results.exports", "Write a history for another checker, a cluster as patroni.yml, …"),
        "serve": ("results.serve", "Serve the live page on 127.0.0.1"),
        "dashboards": ("results.dashboards", "Write the Grafana dashboards"),
        "notify": ("results.notify", "Post a lab's failovers and alerts to a URL"),
    },
    "Find your way": {
        "learn": ("tools.learn", "Five lessons on high availability: predict, then watch a real cluster"),
        "ls": ("tools.listing", "List drills, faults, presets, systems, settings, runs, …"),
        "doctor": ("tools.doctor", "Check what this machine has and lacks; --lab: examine a cluster"),
        "examples": ("tools.example_files", "Copy the example clusters, drills, applications and CI jobs"),
        "validate": ("tools.validate", "Check a cluster or drill file"),
        "import": (
            "tools.imports",
            "Make a cluster file from your patroni.yml, haproxy.cfg, compose file, …",
        ),
        "install": ("tools.install", "Fetch a PostgreSQL version that this machine lacks"),
        "image": ("tools.images", "Build, list and remove the images of Docker labs"),
        "clean": ("tools.clean", "Show or remove stored runs and the cache"),
        "bench": ("tools.bench", "Benchmark Outlast against similar tools"),
    },
}
"""Commands by purpose: the module beside this one whose ``COMMANDS`` holds it, and what the list says of it."""

ALIASES: Final = {"list": "status", "ps": "status", "reinit": "reseed", "edit-config": "set"}
"""Names that patronictl and compose have for a command of ours (docs/words.md)."""

COMMANDS: Final = {
    name: module for group in GROUPS.values() for name, (module, _description) in group.items()
}


class LazyGroup(click.Group):
    """Imports a command's module when that command is asked for: most need only a part of the house.

    Source: click's documentation, "Lazily Loading Subcommands".
    """

    context_class = HelpContext

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands."""
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return a command, by its name or an alias, from its module; None when there is none of that name."""
        cmd_name = ALIASES.get(cmd_name, cmd_name)
        if cmd_name not in COMMANDS:
            return None
        commands: tuple[click.Command, ...] = import_module(f"outlast.cli.{COMMANDS[cmd_name]}").COMMANDS
        command = next(command for command in commands if command.name == cmd_name)
        conventions.equip(command, cmd_name)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Return the command that the first word names, with its defaults. Raises UsageError with the closest name."""
        name = args[0]
        command = self.get_command(ctx, name)
        if command is None and not name.startswith("-") and not ctx.resilient_parsing:
            from outlast.config.document import did_you_mean  # here: it takes long, and mistakes are rare

            hint = did_you_mean(name, [*COMMANDS, *ALIASES]) or ""
            more = hint if hint.startswith("did") else "outlast --help lists them"
            raise click.UsageError(f"There is no command {name!r}: {more}", ctx)
        if command is not None and command.name and ctx.default_map and command.name in ctx.default_map:
            section = conventions.parameters(command, ctx.default_map[command.name])
            ctx.default_map = {**ctx.default_map, name: section}
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the commands by purpose, and import none of them."""
        for purpose, group in GROUPS.items():
            with formatter.section(purpose):
                formatter.write_dl(
                    [
                        (name.ljust(len("remove-node")), description + _aliases(name))
                        for name, (_module, description) in group.items()
                    ]
                )


def _aliases(command: str) -> str:
    """Return the other names of a command, as the list of commands has them."""
    names = [alias for alias, name in ALIASES.items() if name == command]
    return f" (or: {', '.join(names)})" if names else ""


@click.group(
    cls=LazyGroup,
    params=conventions.manner_options(hidden=False),
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
)
@click.version_option(outlast.__version__, package_name="outlast")
def outlast_command() -> None:
    """Prove that a database cluster survives.

    Bring up a real cluster, drive a recorded workload through it, break it on purpose, judge the history.
    """


def main() -> None:
    """Run the command line and exit with the code that its verdict or error has."""
    code = run(sys.argv[1:])
    gc.freeze()  # collecting at exit frees what the kernel is about to free
    sys.exit(code)


def run(arguments: list[str], command: click.Command = outlast_command, program: str = "outlast") -> int:
    """Run one command and return its exit code. An error is one line and, where there is one, a hint."""
    MANNER.verbose = MANNER.quiet = MANNER.as_json = False
    gc.set_threshold(*COLLECT_AFTER)
    # Its warnings tell of connections that faults have cut: that is our business, not news.
    logging.getLogger("psycopg").setLevel(logging.CRITICAL)
    try:
        defaults = conventions.configured(COMMANDS.__contains__) if command is outlast_command else {}
        result = command.main(arguments, prog_name=program, standalone_mode=False, default_map=defaults)
    except click.exceptions.Exit as stop:
        return stop.exit_code
    except (BrokenPipeError, SystemExit) as left:  # click, too, leaves by itself when nobody reads on
        if isinstance(left, SystemExit) and left.code == 0:  # it has completed a word for a shell
            return 0
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, 1)  # what is left in the buffer must not fail again at the end
        os.close(nowhere)
        return READER_GONE
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - the last resort
        from outlast.cli.failure import tell  # here: most commands end well

        return tell(error, arguments)
    finally:
        _warn_of_former_names(program)  # last: only now is it known how stderr is to be written
    return result if isinstance(result, int) else 0


def _warn_of_former_names(program: str) -> None:
    lines = ["the holdfast command is deprecated: use outlast"] if program == FORMER_NAME else []
    with contextlib.suppress(OSError):  # a closed stderr must not change the exit code
        for line in (*lines, *variable_warnings()):
            warn(line)


if __name__ == "__main__":
    main()
