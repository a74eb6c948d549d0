"""Builds a member's pg_autoctl configuration: an ini file for ``node run``, or options for older releases.

Source: pg_auto_failover's manual, "pg_autoctl node" and "pg_autoctl create".
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from configparser import ConfigParser
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.systems.pg_auto_failover.pgaf.language import PgafFile, PgafMember

HOME: Final = "/var/lib/postgres"
PGDATA: Final = f"{HOME}/pgaf"
NODE_INI: Final = "/etc/pgaf/node.ini"
SSL: Final = "/etc/pgaf/ssl"
_NEW_OPTIONS: Final = {"suspended", "region", "password", "monitor-password", "replication-password"}
_NEW_COMMANDS: Final = re.compile(
    r"nodeini|fsm step|hba-lan|(accept|show) timeline|node region|allow-data-loss|guard_data_loss|read-write"
)


def node_ini(file: PgafFile, member: PgafMember, pgdata: str) -> ConfigParser:
    """Return a member's ini file for ``pg_autoctl node run``."""
    get = member.options.get
    is_alone = "no-monitor" in member.options
    sections: dict[str, dict[str, str | None]] = {
        "node": {"kind": "monitor", "hostname": member.name, "port": "5432"},
        "postgresql": {"pgdata": pgdata},
        "options": {"ssl": get("ssl"), "auth": get("auth"), "pg_hba_lan": "false"},
    }
    if member.verifies:
        pem = f"{SSL}/server.pem"
        sections["ssl"] = {"ca_file": f"{SSL}/ca.crt", "cert_file": pem, "key_file": pem}
    if member.formation is None:
        sections["pg_auto_failover"] = {"autoctl_node_password": get("password")}
        for name, settings in _own_formations(file).items():
            is_citus = any(other.citus_role for other in file.members if other.formation == name)
            sections[f"formation {name}"] = {
                "kind": "citus" if is_citus else None,
                "secondary": settings.get("secondary"),
                "num_sync_standbys": settings.get("num-sync"),
            }
    else:
        user = ":".join(filter(None, ["autoctl_node", get("password")]))
        number = str([other for other in file.members if other.formation].index(member) + 1)
        verify = f"?sslmode={get('ssl')}" if member.verifies else ""
        sections["node"] |= {"kind": member.citus_role or "postgres", "name": member.name}
        sections["options"] |= {
            "pg_hba_lan": "false" if is_alone else "true",
            "listen": "0.0.0.0" if "listen" in member.options else None,
        }
        sections |= {
            "monitor": {"no_monitor": "true", "node_id": number}
            if is_alone
            else {"pguri": f"postgresql://{user}@monitor/pg_auto_failover{verify}"},
            "formation": {"name": member.formation, "group": str(member.group)},
            "citus": {
                "role": "secondary" if "citus-secondary" in member.options else None,
                "cluster_name": get("citus-cluster-name"),
            },
            "settings": {
                "candidate_priority": get("candidate-priority", "50"),
                "replication_quorum": "false"
                if "async" in member.options
                else get("replication-quorum", "true"),
                "region": get("region"),
            },
            "launch": {"create": get("create"), "run": get("launch")},
            "replication": {"password": get("replication-password")},
            "pg_auto_failover": {"monitor_password": get("monitor-password")},
        }
    ini = ConfigParser(interpolation=None)
    ini.read_dict(
        {name: {key: value for key, value in keys.items() if value} for name, keys in sections.items()}
    )
    return ini


def _own_formations(file: PgafFile) -> dict[str, Mapping[str, str]]:
    """Return the formations that must be declared: all except a ``default`` formation that has no settings."""
    return {name: settings for name, settings in file.formations.items() if name != "default" or settings}


def create_words(ini: ConfigParser) -> list[str]:
    """Return the ``pg_autoctl create`` command equivalent to ``ini``, for an older release without ``node run``."""
    node, options = ini["node"], ini["options"]
    words = ["pg_autoctl", "create", node["kind"], "--hostname", node["hostname"], "--pgport", node["port"]]
    words += ["--no-ssl" if options["ssl"] == "off" else "--ssl-self-signed"]
    words += ["--skip-pg-hba"] if options["auth"] == "skip" else ["--auth", options["auth"]]
    if node["kind"] == "monitor":
        return words
    monitor, settings = ini["monitor"], ini["settings"]
    if "pguri" in monitor:
        words += ["--monitor", monitor["pguri"], *(["--pg-hba-lan"] if options["auth"] != "skip" else [])]
    else:
        words += ["--disable-monitor", "--node-id", monitor["node_id"]]
    return [
        *(*words, "--name", node["name"], "--listen", options.get("listen", "*")),
        *("--candidate-priority", settings["candidate_priority"]),
        *("--replication-quorum", settings["replication_quorum"]),
    ]


def older_spelling(argv: Sequence[str]) -> list[str]:
    """Translate a command for an older pg_autoctl, in which ``inspect`` and ``manual`` are both called ``do``."""
    line = re.sub(
        r"(pg_autoctl[ \0])(inspect|manual)\b([ \0]service(?=[ \0]pgctl))?", r"\1do", "\0".join(argv)
    )
    return re.sub(r"(pgsetup\0wait)\0--timeout\0\d+", r"\1", line).split("\0")


def refuse_newer_features(file: PgafFile) -> None:
    """Raise UnavailableError if a ``.pgaf`` test uses a feature that a pg_autoctl without ``node run`` lacks."""
    needs = [option for member in file.members for option in sorted(_NEW_OPTIONS & member.options.keys())]
    needs += [f"formation {name}" for name in _own_formations(file)]
    needs += ["Citus" for member in file.members if member.citus_role]
    needs += [f"ssl {member.options['ssl']}" for member in file.members if member.verifies]
    for command in (command for _name, commands in file.steps for command in commands):
        if match := _NEW_COMMANDS.search(command.text):
            needs.append(f"{match[0]} (line {command.line})")
    if needs:
        raise UnavailableError(
            f"{file.path} uses {needs[0]}, which requires a pg_autoctl that supports `node run`",
            hint="build pg_auto_failover's main branch, then pass --bin pg_autoctl=PATH --bin postgres=PATH",
        )
