"""Finds the given files that only a real host's operating system obeys, and that may stop the cluster's services."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.lab_differences import IF_USED, NO_FIREWALL
from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.accounts import PASSWD, accounts_in
from outlast._internal.deployment.formats.sudoers import DIRECTORY, MAIN_FILE
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.red_hat import red_hat_hosts
from outlast._internal.deployment.services import services_at_boot
from outlast._internal.deployment.stack.used_files import text_read_by
from outlast._internal.deployment.templates import TEMPLATES_FILE
from outlast._internal.deployment.watchdog_setup import LOADS_SOFTDOG, MODULE_LISTS, opens_watchdog_at_boot
from outlast._internal.places.as_written.differences.mounts import note_mounts
from outlast._internal.places.as_written.production import host_gates as gates
from outlast._internal.places.as_written.production.archive import archive_code
from outlast._internal.places.as_written.production.backup_jobs import SWITCHES_USER
from outlast._internal.places.as_written.production.job_forms import host_owners
from outlast._internal.places.as_written.production.ssh_logins import PossibleLogin, key_doubt, ssh_logins

_FIRST_ORDINARY_UID: Final = 1000
_USUAL_GROUP: Final = re.compile(
    r"\d+|root|adm|daemon|users|staff|nobody|nogroup|ssl-cert|postgres|etcd|consul|zookeeper|haproxy|pgbouncer"
)
_NAMES_GROUPS: Final = re.compile(r"/etc/group|.*/(sysusers|tmpfiles|rules)\.d/.*")
_ACCOUNT_FILES: Final = {"User": PASSWD, "Group": "/etc/group", "SupplementaryGroups": "/etc/group"}


def note_system_files(stack: Stack) -> None:
    """Record the first such line of each file."""
    owners = host_owners(stack)
    for host in stack.hosts:
        if not any(map(host.origin_of, host.files)):
            continue
        code = "\n".join(map(text_read_by, services_at_boot(host)))
        users = [owners[host.name]]
        _note_lines(stack, host, [gates.OF_HOST, gates.OF_SERVICES], users, "the cluster's services")
        if "/dev/watchdog" in host.files:
            _note_lines(stack, host, [gates.OF_WATCHDOG], users, "Patroni from opening the watchdog")
            _note_watchdogs_owner(stack, host, owners[host.name])
        if SWITCHES_USER.search(code):
            _note_lines(stack, host, [gates.OF_LOGINS, gates.OF_SWITCHES], users, "sudo or su")
            _note_absent_sudoers(stack, host, code)
        _note_firewalls(stack, host)
        _note_logins(stack, host, code, owners)
        note_mounts(stack, host)
        _note_absent_accounts(stack, host)
        _note_unknown_groups(stack, host)


def _note_lines(
    stack: Stack, host: StackHost, tables: Sequence[gates.Gates], users: Collection[str], subject: str
) -> None:
    for path, line in gates.other_lines(stack, host, tables, users):
        stack.differ(host.origin_of(path), f"{path} may stop {subject}", gates.NOT_OBEYED, line=line)


def _note_watchdogs_owner(stack: Stack, host: StackHost, user: str) -> None:
    """Record a watchdog that the host's files create, but leave to root. A given device stands for a usable one."""
    code = "\n".join(code_of(file.text) for file in host.files.values() if file.origin)
    listed = "\n".join(code_of(host.text(path)) for paths in MODULE_LISTS for path in host.matching(paths))
    is_loaded = LOADS_SOFTDOG.search(code) or "softdog" in listed.split()
    has_rule = any("watchdog" in code_of(host.text(path)) for path in host.matching("*/udev/*"))
    is_set_up = (is_loaded or has_rule) and not host.origin_of("/dev/watchdog")
    if is_set_up and not opens_watchdog_at_boot(host, user):
        yours = f"your files set up a watchdog, but none lets {user} write to /dev/watchdog"
        stack.differ(host.name, yours, "the lab lets every user write to it; add or correct a rule for udev")


def _note_absent_sudoers(stack: Stack, host: StackHost, code: str) -> None:
    """Warn before any run that sudo has no rules. Each run then judges the calls that it has seen."""
    has_rules = any(own.matching(f"{MAIN_FILE}*") for own in stack.hosts)
    if not has_rules and stack.observed is None and re.search(r"\bsudo\s", code):
        lab = f"the lab's sudo allows everything{IF_USED}; add your rules in HOST{DIRECTORY}"
        stack.differ(
            host.name, "a service may call sudo, and your files have no rules for it", lab, decisive=False
        )


def _note_shared_memory(stack: Stack, server: StackHost, user: str) -> None:
    """Record a user whose shared memory systemd removes at each logout, because it is not a system account."""
    settings = "\n".join(code_of(server.text(path)) for path in server.matching("/etc/systemd/logind.conf*"))
    is_kept = re.search(r"RemoveIPC *= *(no|false|off|0)", settings) or server.name in red_hat_hosts(
        stack.hosts
    )
    for account in accounts_in(server.text(PASSWD) if server.origin_of(PASSWD) and not is_kept else ""):
        if account.name == user and account.uid.isdigit() and int(account.uid) >= _FIRST_ORDINARY_UID:
            yours = (
                f"{user} is not a system account, so the end of a login with ssh removes its shared memory"
            )
            lab = "the lab keeps it; set RemoveIPC=no in logind.conf"
            stack.differ(server.origin_of(PASSWD), yours, lab, line=account.line)


def _note_firewalls(stack: Stack, host: StackHost) -> None:
    if Path(stack.origin, TEMPLATES_FILE).exists():  # a playbook's firewalls were judged when it was rendered
        return
    for path, line in gates.other_lines(stack, host, [gates.OF_FIREWALLS], ["root"]):
        stack.differ(host.origin_of(path), "a firewall may close the cluster's ports", NO_FIREWALL, line=line)


def _note_logins(stack: Stack, client: StackHost, code: str, owners: Mapping[str, str]) -> None:
    """Record what may refuse a login of the client's hooks. One that names no user is taken to be PostgreSQL's."""
    owner = owners[client.name]
    logins = {_key_of(login): login for login in ssh_logins(stack, client, code)}
    if not logins:
        return
    # The archiver's logins are judged with the check of archiving.
    judged = [_key_of(login) for login in ssh_logins(stack, client, archive_code(stack, client))]
    for login in (login for key, login in logins.items() if key not in judged):
        user = login.user or owner
        _note_lines(stack, login.server, gates.of_ssh_as(user), [user], f"a login with ssh as {user}")
        if user == owners[login.server.name]:
            _note_shared_memory(stack, login.server, user)
        if doubt := key_doubt(stack, client, owner, login):
            stack.differ(login.server.name, f"{client.name}'s key for ssh may not be authorized", doubt)


def _key_of(login: PossibleLogin) -> tuple[str, str, tuple[str, ...]]:
    return login.server.name, login.user, login.identities


def _note_absent_accounts(stack: Stack, host: StackHost) -> None:
    """Record each user or group of a service that the host's own list lacks. A lab creates whichever is named."""
    for service in services_at_boot(host):
        for key, path in _ACCOUNT_FILES.items():
            listed = re.findall(r"(?m)^([^:\s]+):", host.text(path)) if host.origin_of(path) else []
            if "root" not in listed:  # only a part of the file was given
                continue
            for name in service.unit.get(key).split():
                if name not in listed and not name.isdigit():
                    yours = f"{service.unit.name}.service has {key}={name}, which {path} lacks"
                    stack.differ(host.origin_of(path), yours, "the lab starts it, but systemd would not")


def _note_unknown_groups(stack: Stack, host: StackHost) -> None:
    """Record each group of a service that no package creates and no other given file names, as with a typing error."""
    if not stack.is_by_host or stack.observed or Path(stack.origin, TEMPLATES_FILE).exists():
        return
    others = "\n".join(
        code_of(host.text(path))
        for path in host.files
        if _NAMES_GROUPS.fullmatch(path) and host.origin_of(path)
    )
    for unit in (service.unit for service in services_at_boot(host)):
        for name in " ".join(unit.all("Group", "SupplementaryGroups")).split():
            is_usual = name == unit.get("User") or _USUAL_GROUP.fullmatch(name)
            if not is_usual and not re.search(rf"(?<![\w/-]){re.escape(name)}(?![\w/-])", others):
                yours = f"{unit.name}.service needs the group {name}, which nothing shows to exist"
                stack.differ(
                    host.name, yours, "the lab starts it; if your hosts have it, list it in HOST/etc/group"
                )
