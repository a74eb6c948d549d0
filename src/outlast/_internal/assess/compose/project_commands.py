"""Runs Docker Compose for a temporary copy of the user's project.

The resolved configuration holds secrets, so it is passed only through pipes.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Callable, Collection, Sequence
from functools import partial
from operator import methodcaller
from pathlib import Path
from typing import Final

from outlast._internal.assess.compose.isolation_keys import ComposeModel
from outlast._internal.assess.compose.round_trip import parse_model, serialize_model
from outlast._internal.base.errors import ConfigError, HostError, UnavailableError
from outlast._internal.base.extras import require
from outlast._internal.base.secrets import cut_at_secret, redacted, redacted_log, secrets_in
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.compose.invocation import ComposeInvocation
from outlast._internal.lab.hosts.docker import endpoint
from outlast._internal.lab.hosts.docker.compose import program
from outlast._internal.lab.hosts.docker.daemon import TIMEOUT_S, ask_now

_QUOTED_LINES: Final = 12
_WITH_LIFELINE: Final = '(cat "/dev/fd/$0"; kill -KILL 0) >/dev/null 2>&1 & exec "$@"'
"""A shell wrapper that kills a command's process group when a pipe from Outlast closes.

Otherwise Compose would outlive a killed Outlast, and create containers after ``outlast down`` has looked for them.
"""
_QUOTED_VARIABLES: Final = re.compile(r"""(?s)(failed to read [^\n]*?line \d+: [^"']*).*""")
"""Matches Compose's error for a malformed env file.

The part that quotes the file is removed, as it may hold secrets.
"""
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")
"""Matches colour codes. Without BuildKit, Docker colours a build's errors despite ``--ansi=never``."""
_NOISE: Final = re.compile(
    r"\s*$|time=\S+ level=warning|\s*(Container|Network|Volume|Image) \S+ +(Creat|Start|Wait|Healthy|Buil)\w*\s*$"
)


class NoProjectError(ConfigError):
    """Compose was given no file, and found none."""


def require_docker() -> None:
    """Raise UnavailableError if Compose is missing, or if this machine cannot connect to Docker's containers."""
    program()
    require("docker")
    where = endpoint.current()
    hint = "start a daemon on this machine, or choose one with DOCKER_HOST or docker context use"
    if not where.is_local():
        raise UnavailableError(f"the Docker daemon at {where} is on another machine", hint=hint)
    try:
        info = ask_now("querying the Docker daemon", methodcaller("info"))
    except UnavailableError as error:
        if "--runtime" in (error.hint or ""):
            error.hint = hint
        raise
    security = info["SecurityOptions"] or ()
    # On WSL2, Docker Desktop has this machine's kernel, but not its network.
    is_virtual = info["KernelVersion"] != os.uname().release or "Docker Desktop" in info["OperatingSystem"]
    if is_virtual or "name=rootless" in security:
        raise UnavailableError(
            f"this machine cannot dial the containers of the daemon at {where}",
            hint="use Docker Engine on Linux; Docker Desktop and rootless Docker do not work",
        )
    if "name=userns" in security:
        raise UnavailableError(
            f"the Docker daemon at {where} remaps users, so Outlast cannot inject faults into its containers",
            hint="use a daemon without userns-remap, and choose it with DOCKER_HOST",
        )


def resolve(
    invocation: ComposeInvocation, *options: str, without: Collection[str] = ()
) -> tuple[ComposeModel, list[str]]:
    """Return the output of ``docker compose config``, and the variables that are used but not set.

    Compose does not get the environment variables in `without`.
    """
    output, warnings = _config(invocation, ["--format=json", *options], without)
    return parse_model(output), sorted(set(re.findall(r'The \\?"(\w+)\\?" variable is not set', warnings)))


def profiles_of(invocation: ComposeInvocation) -> tuple[str, ...]:
    """Return all of a project's profiles, active or not."""
    output, _warnings = _config(invocation, ["--profiles"])
    return tuple(output.decode().split())


def _config(
    invocation: ComposeInvocation, options: Sequence[str], without: Collection[str] = ()
) -> tuple[bytes, str]:
    """Run ``docker compose config``, and return its output and its warnings."""
    file = str(invocation.files[0] if invocation.files else invocation.directory)
    variables = {name: value for name, value in os.environ.items() if name not in without}
    try:
        done = subprocess.run(
            [*invocation.argv(), "config", *options],
            cwd=invocation.directory,
            env=variables | {"PWD": str(invocation.directory)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=scaled(TIMEOUT_S),
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise ConfigError(f"Compose did not read it within {error.timeout:g} s", file=file) from None
    printed = done.stderr.decode(errors="replace")
    if done.returncode == 0:
        return done.stdout, printed
    if "Usage: config" in printed:
        raise UnavailableError("Docker Compose 1 is too old", hint="install the Docker Compose plugin")
    if "no configuration file provided" in printed:
        raise NoProjectError("has no Compose file", file=file)
    if unset := re.search(r"required variable (\w+) is missing a value", printed):
        raise ConfigError(
            f"it requires the variable {unset[1]}, which has no value",
            file=file,
            hint="set it in .env, or export it",
        )
    if "types.SSHKey" in printed:
        raise ConfigError(
            "Compose cannot print a build.ssh entry that has a path, so the project cannot be copied",
            file=file,
            hint="add the key to your SSH agent, and set `ssh: !override [default]` in another --compose file",
        )
    reason = cut_at_secret(_last_lines(_QUOTED_VARIABLES.sub(r"\1", printed), redacted))
    raise ConfigError(f"Compose rejects the project: {reason.strip()}", file=file)


async def run_compose(
    model: ComposeModel, directory: Path, arguments: Sequence[str], timeout_s: float
) -> None:
    """Run a Compose command on the configuration `model`. Raises ConfigError with the end of its output.

    `directory` is the user's project directory. Compose needs it because the ``.env`` there may hold the values for
    the configuration's ``secrets`` section.
    """
    options = [
        f"--project-name={model['name']}",
        f"--project-directory={directory}",
        "--ansi=never",
        "--file=-",
    ]
    lifeline, held = os.pipe()
    try:
        process = await asyncio.create_subprocess_exec(
            *("sh", "-c", _WITH_LIFELINE, str(lifeline), *program(), *options, *arguments),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            pass_fds=[lifeline],
            start_new_session=True,
        )
        finished = asyncio.ensure_future(process.communicate(serialize_model(model)))
        try:
            in_time, _ = await asyncio.wait([finished], timeout=scaled(timeout_s))
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await asyncio.wait([finished], timeout=scaled(TIMEOUT_S))
    finally:
        os.close(lifeline)
        os.close(held)
    if process.returncode != 0:
        printed = finished.result()[0].decode(errors="replace") if finished.done() else ""
        _remove_failed_step(printed)
        redact = partial(redacted_log, secrets=secrets_in(model))
        quoted = _last_lines(printed, redact) + _log_of_failed_container(printed, redact)
        outcome = "failed" if in_time else f"did not end within {scaled(timeout_s):g} s"
        raise ConfigError(f"docker compose {arguments[0]} {outcome} for the copy:\n{quoted}")


def _last_lines(output: str, redact: Callable[[str], str]) -> str:
    # Redact before truncating, because part of a secret cannot be recognised.
    output = redact(_COLOUR.sub("", output))
    lines = [line.rstrip()[:300] for line in output.splitlines() if not _NOISE.match(line)]
    return "\n".join(f"  {line}" for line in lines[-_QUOTED_LINES:])


def _log_of_failed_container(output: str, redact: Callable[[str], str]) -> str:
    """Return the end of the log of a container that Compose reports as failed, or "".

    Compose's own output does not say why the container failed.
    """
    with contextlib.suppress(HostError):
        if failed := re.search(r"container (\S+) (?:is unhealthy|exited)", output):
            log = ask_now(failed[1], methodcaller("logs", failed[1], tail=_QUOTED_LINES))
            return f"\nthe log of {failed[1]} ends with:\n{_last_lines(log.decode(errors='replace'), redact)}"
    return ""


def _remove_failed_step(output: str) -> None:
    """Remove the intermediate containers that a failed build leaves behind when BuildKit is not used.

    They have no label, so a later cleanup could not find them.
    """
    for container in re.findall(r"(?m)^ ---> Running in ([0-9a-f]{12})$", output):
        with contextlib.suppress(HostError):
            ask_now("a failed build", methodcaller("remove_container", container, force=True, v=True))
