"""Reads the user's deployment files into a ``Stack`` (the hosts and their files), and builds its ClusterSpec."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.document import Document
from outlast._internal.base.config.validate import validate
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.input_copies import INPUT_COPIES, not_sent
from outlast._internal.base.lab_differences import SHARED_USER_ID
from outlast._internal.deployment.hosts import COLLECTED_PRESET, FIRST_BOOT, Stack
from outlast._internal.deployment.loose.saving import read_saved_differences
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.keepalived import keepalived_of
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.services import SERVERS, all_pgbouncers, running, supply_packaged_units
from outlast._internal.deployment.stack import facts
from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.deployment.stack.first_boot import supply_first_boots
from outlast._internal.deployment.stack.formation_checks import require_whole_formation
from outlast._internal.deployment.stack.patches import patched
from outlast._internal.deployment.stack.used_files import mark_unread_files
from outlast._internal.places.as_written.differences.etcd_members import start_as_new
from outlast._internal.places.as_written.differences.gap_evidence import ALL_PATHS, gaps_on, note_of
from outlast._internal.places.as_written.differences.gaps import note_gaps
from outlast._internal.places.as_written.differences.lone_gaps import lab_gaps
from outlast._internal.places.as_written.differences.memory_gaps import note_huge_pages
from outlast._internal.places.as_written.differences.network_races import note_network_races
from outlast._internal.places.as_written.differences.remote_repositories import note_remote_repositories
from outlast._internal.places.as_written.differences.side_services import leave_out_side_services
from outlast._internal.places.as_written.differences.system_files import note_system_files
from outlast._internal.places.as_written.differences.unit_differences import note_units
from outlast._internal.places.as_written.production import observed
from outlast._internal.places.as_written.production.archive import note_shared_directories
from outlast._internal.places.as_written.production.auth_query import require_auth_function
from outlast._internal.places.as_written.production.client_ports import read_ports_of
from outlast._internal.places.as_written.production.directories import note_directories
from outlast._internal.places.as_written.production.entry import (
    application,
    entry_of,
    virtual_addresses,
)
from outlast._internal.places.as_written.production.formation import complete_formation
from outlast._internal.places.as_written.production.job_gates import note_archivers_access
from outlast._internal.places.as_written.production.login_rules import admitted_login, share_superusers_rules
from outlast._internal.places.as_written.production.own_name import note_other_names
from outlast._internal.places.as_written.production.routes import open_routes
from outlast._internal.places.as_written.production.rule_settings import rule_settings
from outlast._internal.places.as_written.production.script_modes import note_script_modes
from outlast._internal.places.as_written.production.script_users import note_script_users
from outlast._internal.places.as_written.reading.arguments import listed_files
from outlast._internal.places.as_written.reading.known_stacks import KnownStack, recall, remember
from outlast._internal.places.as_written.reading.sites import join_sites, site_facts
from outlast._internal.places.as_written.reading.upstream import is_supplied
from outlast._internal.places.as_written.sandbox.patroni_files import hold_back
from outlast._internal.places.as_written.sandbox.sshd import note_yielded_ports
from outlast._internal.places.as_written.section import ROUTE, SYSTEM, MonitorFacts, StackFacts, facts_of
from outlast._internal.places.as_written.software.programs import required_major
from outlast._internal.places.as_written.software.stand_ins import supply_package_files
from outlast._internal.places.as_written.software.stated import stated_versions
from outlast._internal.results.report.postgresql_version import RAN
from outlast._internal.review.files.observed import unobserved
from outlast._internal.review.next_steps import naming_next_steps

_OWN_SUBNET: Final = "169.254.77.0/24"
"""The subnet of the lab's bridge. It is link-local, so that it does not collide with the user's addresses."""
_NOT_SHOWN: Final = "the lab enforces no file ownership, SSH keys, certificates or firewalls"


def stack_of(spec: ClusterSpec) -> Stack:
    """Return a cluster's hosts and their files. Raises ConfigError.

    If the files are still cached as they were when `spec` was built, that copy is used. Otherwise, the result shows
    the files as they are now.
    """
    stack = _as_read(spec).stack
    return stack.standby_sites[0] if facts_of(spec).get("is_standby_site") else stack


def site_spec_of(spec: ClusterSpec) -> ClusterSpec:
    """Return the standby site that a cluster's lab can run, as a cluster with the same data and programs."""
    known = _as_read(spec)
    assert known.site_document is not None
    if entry := facts_of(spec).get("site_entry"):
        known.site_document["stack"] |= {"entry": entry, "routes": []}
    stack = known.stack.standby_sites[0]
    builds = {name: path for name, path in spec.bin.items() if name == "postgres" or running(stack, name)}
    site = ClusterSpec(**known.site_document)
    return replace(site, user=spec.user, database=spec.database, version=spec.version, bin=builds)


def _as_read(spec: ClusterSpec) -> KnownStack:
    section = facts_of(spec)
    known = recall(section["files"], section["patch"], section.get("cluster"), digest=section["digest"])
    return known or known_stack(spec)


def unpatched_stack(spec: ClusterSpec) -> Stack:
    """Return a cluster's hosts and their files without the fix that is being tested. Raises ConfigError."""
    section = facts_of(spec)
    if not section["patch"]:
        return stack_of(spec)
    paths, cluster = section["files"], section.get("cluster")
    return (recall(paths, {}, cluster) or _read(paths, {}, cluster)).stack


def known_stack(spec: ClusterSpec) -> KnownStack:
    """Return a cluster's hosts and their files as they are on disk now. Raises ConfigError.

    A cached copy is used unless the files have changed.
    """
    section = facts_of(spec)
    paths, patch, cluster = section["files"], section["patch"], section.get("cluster")
    return recall(paths, patch, cluster) or _read(paths, patch, cluster)


def read_stack(
    paths: Sequence[str], patch: Mapping[str, str] | None = None, cluster: str | None = None
) -> Stack:
    """Read a cluster's hosts and their files from `paths`, and prepare them to run in a lab. Raises ConfigError.

    Args:
        paths: The user's files and directories.
        patch: The diffs to apply, by file.
        cluster: The name of the cluster. It is needed only if the files describe several.
    """
    if INPUT_COPIES.is_remote_run:
        raise not_sent(paths[0])
    found = find_clusters(paths)
    chosen = found.chosen(cluster)
    with patched(patch or {}).active():
        stack = found.read_for_lab(chosen)
    _finish_reading(stack)
    for stray in found.strays.files if len(found.clusters) == 1 else ():
        if stray.kind in ("postgresql", "pg_hba") and chosen.loose and not chosen.loose.has(stray.kind):
            lab = "the lab leaves it out; if the nodes use it, put it beside their files"
            stack.differ(
                stray.path,
                "no node seems to use this file",
                lab,
                decisive=not chosen.loose.has("patroni"),
                about=stack.path_of_copies(stray.listed.parts),
            )
    join_sites(stack)
    _prepare(stack, patch or {})
    if stack.main_site:
        _prepare_other_site(stack.main_site, patch or {})
    for site in stack.standby_sites:
        try:
            _prepare_other_site(site, patch or {})
        except ConfigError as error:  # the main site can be tested all the same
            site.unreadable = {error.file or site.origin: error.reason}
    return stack


def _finish_reading(stack: Stack) -> None:
    if stack.unreadable:
        file, reason = next(iter(stack.unreadable.items()))
        raise ConfigError(f"cannot read the file: {reason}", file=file, hint="repair it, or move it away")
    if stack.is_by_host:
        read_saved_differences(stack)


def _prepare_other_site(site: Stack, patch: Mapping[str, str]) -> None:
    if not is_supplied(site):
        _finish_reading(site)
    _prepare(site, patch)


def _prepare(stack: Stack, patch: Mapping[str, str]) -> None:
    """Adapt one site's files to a lab, and record the differences. Raises ConfigError."""
    for host in stack.hosts:
        host.record_files()
    stack.given_live_settings = stack.live_settings
    leave_out_side_services(stack)
    mark_unread_files(stack)
    observed.withhold_programs(stack)
    supply_package_files(stack)
    note_gaps(stack)
    stack.gaps += lab_gaps(stack)
    supply_packaged_units(stack.hosts)
    stack.routing_gaps = gaps_on(stack, "routing")
    if not running(stack, *SERVERS):
        raise ConfigError(
            "no host starts Patroni, pg_autoctl or PostgreSQL",
            file=stack.origin,
            hint="add a line such as 'enable patroni.service' to HOST/etc/systemd/system-preset/50-stack.preset",
        )
    require_whole_formation(stack)
    supply_first_boots(stack)
    complete_formation(stack)
    if not running(stack, "patroni") and (live := stack.live_settings):
        stack.differ(live.origin, "Patroni's live settings", "no host runs Patroni", decisive=False)
    _start_with_founder(stack)
    share_superusers_rules(stack)
    require_auth_function(stack)
    note_units(stack)
    start_as_new(stack)
    note_remote_repositories(stack)
    note_script_modes(stack)
    note_archivers_access(stack)
    note_shared_directories(stack)
    note_directories(stack)
    hold_back(stack)
    _supply_watchdogs(stack, patch)
    note_system_files(stack)
    note_huge_pages(stack)
    note_network_races(stack)
    _note_virtual_addresses(stack)
    note_script_users(stack)
    note_other_names(stack)
    note_yielded_ports(stack)
    _note_other_versions(stack)
    observed.note_errors(stack)
    if stack.observed is None:
        stack.differ(stack.origin, SHARED_USER_ID, _NOT_SHOWN, decisive=False)


def _start_with_founder(stack: Stack) -> None:
    """Make sure that the first Patroni host is able to bootstrap the cluster, reordering the hosts if needed.

    The lab starts that host first. A Patroni that cannot bootstrap would only wait for a leader. The order is kept
    if the first host has a first-boot script, or if no host can bootstrap.
    """
    members = Deployment.of(stack).patroni.members
    nodes = [host for host in stack.hosts if host.name in members]
    founder = next((host for host in nodes if members[host.name].can_bootstrap), None)
    if founder is None or founder is nodes[0] or FIRST_BOOT in nodes[0].files:
        return
    stack.hosts.remove(founder)
    stack.hosts.insert(stack.hosts.index(nodes[0]), founder)
    first = members[nodes[0].name]
    reason = "has no bootstrap.dcs" if first.may_lead else "is never promoted"
    lab = f"{founder.name} creates the cluster, and starts as the primary"
    stack.differ(first.settings.root.file, f"{nodes[0].name} {reason}", lab, decisive=False)


def _supply_watchdogs(stack: Stack, patch: Mapping[str, str]) -> None:
    """Give a watchdog device to each host whose Patroni requires one.

    No device is added if the user's files, or the output of ``outlast collect``, already show which hosts have one.
    However, if `patch` makes the watchdog required, the device is added anyway. The instructions for that fix tell the
    user to install the device.
    """
    is_stated = stack.observed or any(
        path in host.files for host in stack.hosts for path in ("/dev/watchdog", COLLECTED_PRESET)
    )
    is_added = any(re.search(r"(?m)^\+.*\bmode: *['\"]?required", diff) for diff in patch.values())
    for patroni in running(stack, "patroni"):
        local, file = local_config(patroni), patroni.host.source(patroni.config).file
        mode = local.watchdog_mode
        if "/dev/watchdog" in patroni.host.files:
            continue
        if mode == "required" and is_stated and not is_added:
            lab = f"{patroni.host.name} has none, so Patroni does not promote it"
            stack.differ(file, "a watchdog is required", lab, decisive=False)
        elif mode == "required":
            patroni.host.supply("/dev/watchdog", "")
            stack.differ(file, "a watchdog is required", "the lab supplies the device", decisive=False)
        elif mode == "automatic" and local.settings["watchdog.mode"]:
            stack.differ(
                file,
                "a watchdog is optional",
                "the host has none, unless you add the file HOST/dev/watchdog",
                decisive=False,
            )


def _note_other_versions(stack: Stack) -> None:
    """Record each node that runs another major version than the primary. Only in a lab could it replicate."""
    version, witnesses = facts.version_of(stack), Deployment.of(stack).witness_hosts
    for server in running(stack, *SERVERS)[1:]:
        host, own = server.host, facts.binary_versions(server.host)
        if version and own and version not in own and host.name not in witnesses:
            stack.differ(
                host.source(server.config).file,
                f"{host.name} runs the programs of PostgreSQL {min(own)}, which cannot replicate from {version}",
                "the lab runs one version on all hosts",
            )


def _note_virtual_addresses(stack: Stack) -> None:
    for service in running(stack, "keepalived"):
        for instance in keepalived_of(service).instances:
            if instance.settings["use_vmac"] or instance.settings["use_ipvlan"]:
                lab = "the lab's network faults miss its traffic"
                stack.differ(instance.statement.file, "keepalived adds an interface", lab)
    barred = {name for name, member in Deployment.of(stack).patroni.members.items() if not member.may_lead}
    for address, holders in virtual_addresses(stack).items():
        for host in stack.hosts:
            if host.name in set(holders) - barred and not any(
                IPv4Address(address) in own.network for own in host.addresses
            ):
                stack.differ(
                    stack.origin,
                    f"{host.name} may take {address}, which is outside its subnet",
                    "the lab's subnets share one link, so that works here",
                )


def clusters_in(document: Document) -> tuple[ClusterSpec]:
    """Return the cluster described by a cluster file that lists the user's deployment files under ``files``.

    The listed paths are relative to the cluster file.
    """
    sources, cluster = listed_files(document)
    stated = {key: value for key, value in document.data.items() if key != "files"}
    own = stated.get("stack")
    with naming_next_steps(sources, is_translating=False):
        described = describe(sources, cluster=cluster)
    if isinstance(own, dict):
        derived = dict(described["stack"])
        if "entry" in own:
            derived.pop("routes", None)
        stated["stack"] = derived | own
    return (validate(ClusterSpec, Document(described | stated, document.places)),)


def describe(
    paths: Sequence[str], patch: Mapping[str, str] | None = None, cluster: str | None = None
) -> dict[str, Any]:
    """Return the content of the cluster file that describes the files in `paths`. See ``read_stack`` for arguments."""
    return _read(paths, patch, cluster).document


def _read(paths: Sequence[str], patch: Mapping[str, str] | None, cluster: str | None) -> KnownStack:
    """Read the lab's cluster. If the user has chosen a standby site, that is the cluster which the site follows."""
    chosen = stack = read_stack(paths, patch, cluster)
    if chosen.main_site:
        stack, chosen.main_site = chosen.main_site, None
        stack.standby_sites = [chosen]
    known = KnownStack(stack, _document(stack, paths, patch, cluster))
    if stack.standby_sites:
        known = _with_sites(known, is_chosen=chosen is not stack)
    remember(known)
    return known


def _with_sites(known: KnownStack, *, is_chosen: bool) -> KnownStack:
    """Add the facts of the standby sites, and the differences of the one that a lab runs. Raises ConfigError."""
    main, document = known.stack, known.document
    section: StackFacts = document["stack"]
    section["standby_sites"] = site_facts(main, is_chosen=is_chosen)
    site, first = main.standby_sites[0], section["standby_sites"][0]
    if "obstacle" in first and is_chosen:
        raise ConfigError(
            f"no lab can run this standby site: {first['obstacle']}",
            file=site.origin,
            hint="add --review-only",
        )
    if "obstacle" in first:
        return known
    own = _document(site, section["files"], section["patch"], section.get("cluster"))
    own["stack"] |= {"digest": section["digest"], "is_standby_site": True}
    document["differences"] = _merged(document["differences"], own["differences"])
    if first["has_supplied_upstream"]:
        document |= {key: own[key] for key in ("version", "user", "database", "differences")}
        for key in ("outage_s", "outage", "unobserved", "stated_versions"):
            if key in own["stack"]:
                document["stack"][key] = own["stack"][key]
    elif (own["user"], own["database"]) != (document["user"], document["database"]):
        first["has_other_login"] = True
    return replace(known, site_document=own)


def _merged(of_main: list[dict[str, Any]], of_site: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the differences of both sites, the decisive ones first. A harmless one that both have is listed once."""
    said = {(own["yours"], own["lab"]) for own in of_main}
    added = [own for own in of_site if own["decisive"] or (own["yours"], own["lab"]) not in said]
    return sorted([*of_main, *added], key=lambda own: not own["decisive"])


def _choose_login(stack: Stack) -> tuple[str, str, str]:
    """Return the clients' default role, database and pooler's alias, and record that choice."""
    user, database, alias = application(stack)
    lab = f"the lab adds the role {user} and the database {database}"
    if login := admitted_login(stack, user, database):
        lab = (
            f"no pg_hba rule admits {user} to {database}, so the clients log in to {login.database} as "
            f"{login.user}, unless you set user and database"
        )
        user, database = login
        alias = database
    stack.differ(stack.origin, "the application", lab, decisive=False)
    return user, database, alias


def _document(
    stack: Stack, paths: Sequence[str], patch: Mapping[str, str] | None, cluster: str | None
) -> dict[str, Any]:
    hosts = {host.name: facts.host_facts(host) for host in stack.hosts}
    members = {host.name: {"name": host.name, "address": host.address} for host in stack.hosts}
    deployment = Deployment.of(stack)
    nodes = [name for name, host in hosts.items() if host["port"] and name not in deployment.witness_hosts]
    stores = facts.dcs_members(stack)
    delays = list(facts.delays(stack))
    user, database, alias = _choose_login(stack)
    alias_option = f" dbname={alias}" if alias != database else ""
    section = StackFacts(
        files=[str(Path(path).absolute()) for path in paths],
        patch=dict(patch or {}),
        gap=next(map(note_of, gaps_on(stack, *ALL_PATHS)), ""),
        digest=stack.digest(),
        unobserved=unobserved(stack),
        manager=facts.manager_of(stack),
        entry=entry_of(stack) + alias_option,
        superuser=facts.logins(stack)["superuser"][0],
        hosts=hosts,
        names={host.name: host.address for host in stack.hosts} | stack.names,
        dcs_ports=facts.dcs_ports(stack),
        settings=rule_settings(stack),
        failback_s=facts.failback_s(stack),
        outage_s=sum(seconds for _, seconds in delays),
        outage=" + ".join(f"{name} {seconds:g} s" for name, seconds in delays),
    )
    major = facts.version_of(stack)
    if stated := ({RAN: str(major)} if major else {}) | stated_versions(stack):
        section["stated_versions"] = stated
    if routes := open_routes(stack, alias_option):
        section["routes"] = routes
    if read_ports := read_ports_of(stack):
        section["read_ports"] = read_ports
    if len(all_pgbouncers(stack)) > len(running(stack, "pgbouncer")):
        section["has_pooler_beside_patroni"] = True
    if slot_copies := facts.slot_copies(stack):
        section["slot_copies"] = slot_copies
    kinds = dict.fromkeys(members, "host")
    if monitor := deployment.monitor:
        name = monitor.service.host.name
        section["monitor"] = MonitorFacts(host=name, port=monitor.port, formation=deployment.formation.name)
        kinds[name] = "monitor"
    if cluster:
        section["cluster"] = cluster
    return {
        "name": re.sub(r"[^A-Za-z0-9]+", "-", cluster or Path(paths[0]).resolve().stem)[:50].strip("-")
        or "lab",
        "system": SYSTEM,
        "nodes": [members[name] for name in nodes],
        "dcs": [members[name] for name in stores],
        "services": [
            member | {"kind": kinds[name]} for name, member in members.items() if name not in nodes + stores
        ],
        "sync": facts.sync_of(stack),
        "watchdog": any("/dev/watchdog" in host.files for host in stack.hosts),
        "version": required_major(stack),
        "subnet": _OWN_SUBNET,
        "user": user,
        "database": database,
        "client_route": ROUTE,
        "stack": section,
        "differences": [
            difference.to_setting()
            for difference in sorted(stack.differences, key=lambda difference: not difference.decisive)
        ],
    }
