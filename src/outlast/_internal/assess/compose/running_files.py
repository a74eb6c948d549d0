"""Copies the configuration files of the containers' processes into one directory per host, for Outlast to read.

Each program, except a PostgreSQL that its manager runs, has a generated systemd unit that records its command line,
its variables and its container's restart policy.
"""

from __future__ import annotations

import json
import math
import posixpath
import re
import shutil
from collections.abc import Mapping, Sequence
from glob import escape
from pathlib import Path, PurePosixPath
from typing import Final

import yaml  # type: ignore[import-untyped]  # comes with Patroni

from outlast._internal.assess.compose.survey import SurveyedContainer
from outlast._internal.base.errors import HostError
from outlast._internal.base.private_files import write_private
from outlast._internal.deployment.formats.pg_autoctl import config_path
from outlast._internal.deployment.formats.units import command_line
from outlast._internal.deployment.hosts import COLLECTED_PRESET, FORMATION_FILE, LIVE_SETTINGS, VERSIONS_FILE
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.remote import encoded
from outlast._internal.deployment.services import SERVER_OWNERS, SERVERS, with_units
from outlast._internal.deployment.stack.directory import read_directory
from outlast._internal.lab.hosts.docker.project_control import ContainerProcess, ProjectControl
from outlast._internal.places.as_written.remedies.unit_fixes import COMPOSE_SERVICE

UNITS: Final = "/etc/systemd/system"
VARIABLES: Final = "/etc/environment.d"
COMMAND_LINE: Final = 2
"""The line number of ``ExecStart`` in a generated unit.

That line holds the process's real arguments. Outlast makes up the unit's other lines.
"""
_IN_A_DIRECTORY: Final = ("*.y*ml", "*.cfg", "*.json", "*.hcl")
_OF_A_SERVER: Final = ("postgresql.conf", "postgresql.auto.conf", "pg_hba.conf", "conf.d/*.conf")
_DEFAULT_FILES: Final = {
    "repmgrd": ("/etc/repmgr.conf", "/etc/repmgr/*/repmgr.conf"),
    "pgpool": ("/etc/pgpool*/pgpool.conf", "/usr/local/etc/pgpool.conf", "/opt/pgpool*/etc/pgpool.conf"),
    "keepalived": ("/etc/keepalived/keepalived.conf",),
}
_BESIDE_THE_FILE: Final = ("pg_hba.conf", "conf.d/*.conf", "pool_hba.conf", "pool_passwd", "pgpool_node_id")
_NAMED_FILE: Final = re.compile(r"(?m)^[^#;\n]*?(/[\w./-]+\.(?:conf|cfg|ini|txt|sh|py))\b")
_OF_AUTOCTL: Final = re.compile(r"PATH|HOME|XDG_\w+|PG[A-Z]+|PGCONNECT_TIMEOUT|(PGBACKREST|WALG|AWS)_\w+")
"""The variables that matter once a node exists. Those that only created it would make all nodes seem to differ."""
_RESTART: Final = {"always": "always", "unless-stopped": "always", "on-failure": "on-failure"}


async def write_hosts(control: ProjectControl, members: Sequence[SurveyedContainer], top: Path) -> None:
    """Recreate `top` with a subdirectory of configuration files for each container. The files hold real passwords."""
    shutil.rmtree(top, ignore_errors=True)
    top.mkdir(mode=0o700)
    for container in members:
        programs = dict(container.programs)
        if programs.keys() & SERVER_OWNERS:
            programs.pop("postgres", None)
        files = {COLLECTED_PRESET: "".join(f"enable {program}.service\n" for program in programs)}
        for program, process in programs.items():
            files |= await _files_of(control, container, program, process)
        for path, text in files.items():
            target = top / container.host / posixpath.normpath(path).lstrip("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            write_private(target, encoded(text))
    list_hosts(members, top)


def deployment_in(top: Path) -> Deployment:
    """Return the model of the files that ``write_hosts`` has saved."""
    return Deployment.of(with_units(read_directory(str(top))))


def list_hosts(members: Sequence[SurveyedContainer], top: Path) -> None:
    """Write the ``hosts`` file. The first server in it counts as the primary."""
    lines, taken = [], {container.host for container in members}
    for container in members:
        aliases = [alias for endpoint in container.networks.values() for alias in endpoint["Aliases"] or ()]
        names = dict.fromkeys((*aliases, container.name, container.details["Config"]["Hostname"]))
        own = [name for name in names if name not in taken]
        taken.update(own)
        lines.append(" ".join([container.address, container.host, *own]))
        for at, endpoint in enumerate(list(container.networks.values())[1:]):
            lines.append(f"{endpoint['IPAddress']} {container.host}.{at} # host={container.host}")
    (top / "hosts").write_text("\n".join([*lines, ""]))


async def write_live_settings(control: ProjectControl, primary: SurveyedContainer, top: Path) -> None:
    """Save Patroni's live configuration in `top`, if it differs from ``bootstrap.dcs`` in the copied files."""
    saved = f"{escape(primary.programs['postgres'].directory)}/patroni.dynamic.json"
    for text in (await control.read(primary.name, saved)).values():
        stated = deployment_in(top).patroni.dynamic.document
        if json.loads(text) != json.loads(json.dumps(stated, default=str)):
            write_private(
                top / LIVE_SETTINGS, yaml.safe_dump(json.loads(text), sort_keys=False, width=math.inf)
            )


async def write_formation(control: ProjectControl, node: SurveyedContainer, top: Path) -> None:
    """Save the settings of a pg_auto_failover node's formation in `top`. Raises HostError."""
    keeper, pgdata = node.programs["pg_autoctl"], node.programs["postgres"].directory
    options = ["--pgdata", pgdata, "--formation", deployment_in(top).formation.name]
    command = [keeper.argv[0], "show", "settings", "--json", "--quiet", *options]
    status, output = await control.run_beside(node.name, keeper, command)
    if status or not (document := re.search(r"(?ms)^\{.*^\}", output)):
        raise HostError(f"pg_autoctl show settings exited with {status} on {node.host}")
    write_private(top / FORMATION_FILE, document[0] + "\n")


async def write_versions(control: ProjectControl, members: Sequence[SurveyedContainer], top: Path) -> None:
    """Write the versions of each container's PostgreSQL and its manager to a file in `top`.

    The meaning of some settings depends on these versions.
    """
    known: dict[tuple[str, ...], str] = {}
    lines = []
    for container in members:
        for program in sorted(container.programs.keys() & SERVERS):
            process, key = container.programs[program], (program, *container.layers)
            if key not in known:
                command = process.argv[: _command_length(process, program)]
                status, output = await control.run_beside(container.name, process, [*command, "--version"])
                own = [line for line in output.splitlines() if line.startswith(f"{program} version")]
                known[key] = "" if status else "".join(own) or output.strip().rpartition("\n")[2]
            lines += [f"{container.host} {program}: {known[key]}\n"] if known[key] else []
    (top / VERSIONS_FILE).write_text("".join(lines))


def _command_length(process: ContainerProcess, program: str) -> int:
    """Return the number of arguments up to and including the program. A Python interpreter may precede it."""
    if not PurePosixPath(process.argv[0]).name.startswith("python"):
        return 1
    return next((at for at, word in enumerate(process.argv) if at and program in word), 0) + 1


async def _files_of(
    control: ProjectControl, container: SurveyedContainer, program: str, process: ContainerProcess
) -> dict[str, str]:
    """Return a program's configuration files, the files that they refer to, and its generated unit, by path."""
    variables = container.environment | await control.environment(container.name, process)
    if program == "pg_autoctl":
        return await _autoctl_files(control, container, variables)
    arguments = process.argv[_command_length(process, program) :]
    stated = [word.rpartition("=")[2] for word in arguments] + [variables.get("ETCD_CONFIG_FILE", "")]
    paths = {word: posixpath.normpath(posixpath.join(process.directory, word)) for word in stated if word}
    patterns = [escape(path) for path in paths.values()]
    patterns += [
        f"{pattern}/{name}" for pattern in patterns for name in _IN_A_DIRECTORY if program != "postgres"
    ]
    if program == "postgres":
        patterns += [
            f"{escape(path)}/{name}" for path in (process.directory, *paths.values()) for name in _OF_A_SERVER
        ]
        arguments = [*arguments, *(() if "-D" in arguments else ("-D", process.directory))]
    files = _configuration(await control.read(container.name, *patterns))
    files = files or await control.read(container.name, *_DEFAULT_FILES.get(program, ()))
    arguments = [paths[word] if paths.get(word) in files else word for word in arguments]
    if program == "patroni" and not arguments:
        files["/etc/patroni.yml"] = variables.get("PATRONI_CONFIGURATION", "{}\n")
    named = [path for text in files.values() for path in _NAMED_FILE.findall(text)]
    named += [f"{escape(posixpath.dirname(path))}/{name}" for path in files for name in _BESIDE_THE_FILE]
    files |= _configuration(await control.read(container.name, *named))
    return files | _unit_files(container, program, arguments, variables)


async def _autoctl_files(
    control: ProjectControl, container: SurveyedContainer, variables: Mapping[str, str]
) -> dict[str, str]:
    """Return the files of pg_autoctl and of its server. The options of ``pg_autoctl create`` have gone into those."""
    server = container.programs["postgres"]
    home = variables.get("XDG_CONFIG_HOME") or f"{variables.get('HOME', '')}/.config"
    patterns = [f"{escape(server.directory)}/{name}" for name in ("*.conf", "conf.d/*.conf")]
    files = await control.read(container.name, escape(config_path(home, server.directory)), *patterns)
    named = [path for text in files.values() for path in _NAMED_FILE.findall(text)]
    files |= _configuration(await control.read(container.name, *named))
    used = {name: value for name, value in variables.items() if _OF_AUTOCTL.fullmatch(name)}
    files |= _unit_files(container, "pg_autoctl", ["run", "--pgdata", server.directory], used)
    accounts = "".join((await control.read(container.name, "/etc/passwd")).values())
    if account := re.search(rf"(?m)^([\w.-]+):[^:]*:{server.user.partition(':')[0]}:", accounts):
        files[f"{UNITS}/pg_autoctl.service"] += f"User={account[1]}\n"
    return files


def _unit_files(
    container: SurveyedContainer, program: str, arguments: Sequence[str], variables: Mapping[str, str]
) -> dict[str, str]:
    process, files = container.programs[program], {}
    command = command_line([f"/usr/bin/{program}", *arguments])
    restart = _RESTART.get(container.details["HostConfig"]["RestartPolicy"]["Name"], "no")
    files[f"{UNITS}/{program}.service"] = (
        f"[Service]\nExecStart={command}\nEnvironmentFile={VARIABLES}/{program}\n"
        f"WorkingDirectory={process.directory}\nRestart={restart}\n{COMPOSE_SERVICE}={container.service}\n"
    )
    # Compose passes the variables in a random order, which would make equal containers seem to differ.
    quoted = {name: re.sub(r'["$`\\]', r"\\\g<0>", value) for name, value in variables.items()}
    files[f"{VARIABLES}/{program}"] = "".join(f'{name}="{value}"\n' for name, value in sorted(quoted.items()))
    return files


def _configuration(files: dict[str, str]) -> dict[str, str]:
    """Return `files` without the binaries, PID files and logs that a command line may also name."""
    return {
        path: text
        for path, text in files.items()
        if "\0" not in text and not path.endswith((".pid", ".log")) and not path.startswith("/proc/")
    }
