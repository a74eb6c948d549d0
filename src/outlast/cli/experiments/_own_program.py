"""``outlast drill NAME -- PROGRAM``: the user's program in place of a drill's workload."""

from __future__ import annotations

import json
import shutil
from collections.abc import Sequence
from typing import Final

import click

from outlast.config.loader import drill_document
from outlast.errors import ConfigError
from outlast.run.by_hand import BY_HAND

_PROGRAM: Final = "outlast.program"


class DrillCommand(click.Command):
    """Takes the arguments after ``--`` as a program, unless they are the names of drills."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Set the program aside."""
        if "--" in args:
            own, program = args[: args.index("--")], args[args.index("--") + 1 :]
            names = self.make_parser(ctx).parse_args(list(own))[0].get("names")
            has_names = isinstance(names, tuple | list) and names
            if has_names and program and (shutil.which(program[0]) or not all(map(_is_drill, program))):
                ctx.meta[_PROGRAM], args = program, own
        return super().parse_args(ctx, args)


def _is_drill(name: str) -> bool:
    try:
        return "timeline" in drill_document(name).data
    except (ConfigError, OSError):
        return False


def given_program() -> list[str]:
    """Return the program of the current command line, or []."""
    context = click.get_current_context(silent=True)
    return list(context.meta.get(_PROGRAM, ())) if context else []


def program_overrides(name: str, program: Sequence[str], setup: Sequence[str]) -> list[str]:
    """Return the settings that make a drill run the program. A drill that has a program keeps its other settings."""
    if not program:
        if setup:
            raise ConfigError("requires a program", key="--setup", hint="add -- PROGRAM [ARGS…] at the end")
        return []
    settings: dict[str, object] = {}
    written = None if name == BY_HAND else drill_document(name).data.get("workload")
    if not isinstance(written, dict) or not written.get("command"):
        # With her PATH unchanged, "python" is the one that her shell would run.
        env = {"PATH": "$PATH"} if shutil.which(program[0]) else {}
        replaced = written.get("pgbench") if isinstance(written, dict) else None
        given = replaced if isinstance(replaced, dict) else {}
        kept = {
            key: given[key] for key in ("setup", "start_timeout", "stored_ids", "invariants") if key in given
        }
        settings["workload"] = {"command": {"env": env, **kept}}
    settings["workload.command.argv"] = list(program)
    if setup:
        settings["workload.command.setup"] = [["sh", "-c", command] for command in setup]
    return [f"{key}={json.dumps(value, ensure_ascii=False)}" for key, value in settings.items()]
