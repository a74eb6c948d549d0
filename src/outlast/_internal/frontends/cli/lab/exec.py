"""``outlast exec``: runs a program on one of a lab's hosts, attached to this terminal."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.errors import ConfigError, HostError, UnavailableError
from outlast._internal.frontends.cli.options import ProgramCommand, json_option, lab_option
from outlast._internal.frontends.cli.output import asynchronous, print_json
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.agent.programs import minimal_env, psql_env
from outlast._internal.lab.hosts.base import Host, Lab, Program
from outlast._internal.lab.interfaces.hooks import HasHostTools
from outlast._internal.postgres.builds.clients import lab_build

_LOG: Final = "log/exec.log"


@click.command(name="exec", cls=ProgramCommand)
@lab_option
@click.argument("host")
@click.argument("argv", nargs=-1, required=True, type=click.UNPROCESSED)
@json_option
@asynchronous
async def execute(lab: str | None, host: str, argv: tuple[str, ...], as_json: bool) -> int:
    """Run a command on one of the lab's hosts.

    Put -- before the command, so that its options are passed to it. With --json, the result includes its output.

    The manager's own tools need no connection options: patronictl, etcdctl, pg_autoctl, repmgr and pcp_*.
    """
    opened = lookup.open_lab(lab)
    hosts = opened.hosts
    machine = hosts.get(host)
    if machine is None:
        raise ConfigError(f"unknown host {host}", hint=f"hosts: {', '.join(hosts)}")
    command = list(argv[1:] if argv[0] == "--" else argv)
    if not command:
        raise click.UsageError("no command was specified: put the command to run after --")
    streams = _terminal()
    if as_json:
        streams[1:] = [syscalls.memfd_create("stdout"), syscalls.memfd_create("stderr")]
    try:
        program = await _program(opened, machine, command)
        process = await machine.attach(program, streams)
    except HostError as error:  # the program does not exist, or the host is powered off
        raise UnavailableError(
            error.message, hint=f"to list the available programs, run: outlast exec {host} ls /usr/bin"
        ) from error
    code = await process.wait(None)
    if as_json:
        said = [_written(stream) for stream in streams[1:]]
        print_json({"host": host, "code": code, "stdout": said[0], "stderr": said[1]})
    return code if code >= 0 else 128 - code


async def _program(lab: Lab, host: Host, command: list[str]) -> Program:
    """Return the program that runs a user's command in the host's environment."""
    env = psql_env(host.folder)
    # A host that runs the user's own deployment files has a script named enter, which sets up its environment.
    if (enter := host.folder / "enter").exists():
        return Program(str(enter), [str(enter), "--", *command], _LOG, env=env)
    if build := lab_build(lab):
        python, _, others = minimal_env(host.folder)["PATH"].partition(":")
        # Put the lab's PostgreSQL on PATH. The Python directory stays first, unless it contains another psql.
        first = [build.bin_dir, python] if Path(python, "psql").exists() else [python, build.bin_dir]
        env["PATH"] = ":".join(map(str, (*first, others)))
    program = Program(command[0], command, _LOG, env=env)
    try:
        cluster = lookup.attach(lab.name)
    except UnavailableError:  # commands must also run in a lab that has not finished starting
        return program
    if isinstance(cluster, HasHostTools):
        return await cluster.with_tool_settings(host, program)
    return program


def _written(file: int) -> str:
    """Return the content of an in-memory file, and close it."""
    with os.fdopen(file, "rb") as opened:
        opened.seek(0)
        return opened.read().decode(errors="replace")


def _terminal() -> list[int]:
    """Return the file descriptors of stdin, stdout and stderr. A closed stream is replaced by /dev/null."""
    streams = (sys.stdin, sys.stdout, sys.stderr)
    return [os.open(os.devnull, os.O_RDWR) if stream is None else stream.fileno() for stream in streams]


COMMANDS: Final = (execute,)
