"""Gives a stopped standby the effects of a long absence, and states what the cluster's settings mean for its WAL.

The waits and sizes that would take hours are scaled down on the primary. Whatever has no limit stays without one.
"""

from __future__ import annotations

import contextlib
import re
from dataclasses import dataclass
from shlex import quote
from typing import Final

from outlast._internal.base.errors import ClusterError, StalledError, UnavailableError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.base.wording import joined
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import SERVERS
from outlast._internal.lab.interfaces.recovery import InconclusiveError
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.as_written.production.backup_jobs import other_tool
from outlast._internal.places.as_written.running.base_copy import base_copy_of
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.pgbackrest_check import PgBackRestCheck
from outlast._internal.places.as_written.running.scripts import quoted, try_script
from outlast._internal.places.as_written.running.wal_passage import WalPassage
from outlast._internal.postgres.archive_commands import stores_nothing
from outlast._internal.postgres.faults.sql_fault import one_row, rows
from outlast._internal.results.history.coverage import FROM_ARCHIVE

_FROM_SLOT: Final = "from its slot"
_SCALED_SLOT_LIMIT: Final = "32MB"
_FETCHED: Final = "/tmp/outlast-fetched-wal"
_RECYCLE_S: Final = 20.0
_NAMES: Final = (
    *("wal_keep_size", "wal_keep_segments", "max_slot_wal_keep_size", "idle_replication_slot_timeout"),
    *("archive_mode", "archive_command", "archive_library", "archive_timeout", "wal_segment_size"),
)
_SETTINGS: Final = "SELECT name, current_setting(name) FROM pg_settings WHERE name = ANY(%s)"
_OF_STANDBY: Final = "SELECT current_setting('primary_slot_name'), current_setting('restore_command')"
_HAS_SLOT: Final = "SELECT 1 FROM pg_replication_slots WHERE slot_name = %s"
_SERVES: Final = "SELECT 1 FROM pg_stat_replication WHERE client_addr = %s::inet"
_CURRENT_FILE: Final = "SELECT pg_walfile_name(pg_current_wal_lsn())"
_HAS_FILE: Final = "SELECT 1 FROM pg_ls_waldir() WHERE name = %s"


@dataclass(slots=True)
class StandbyAbsence:
    """Implements ``Absence``.

    Attributes:
        settings: The primary's settings before they were scaled, with their units.
        slot: The standby's replication slot, or "".
        slot_lifetime: How long the manager keeps the slot of a lost standby, or "" if it does so for ever.
        relay: The standby through which this one replicates, or "".
        base_copy: The label of the base backup that the standby had started from.
    """

    cluster: StackCluster
    stack: Stack
    node: str
    primary: str
    settings: dict[str, str]
    slot: str
    slot_lifetime: str
    restore_command: str
    relay: str
    base_copy: dict[str, str]
    way_back: str = ""
    obstacle: str = ""
    missed_file: str = ""

    @classmethod
    async def prepare(cls, cluster: StackCluster, stack: Stack, node: str, primary: str) -> StandbyAbsence:
        settings = dict(await rows(cluster, primary, _SETTINGS, (list(_NAMES),)))
        slot, restore_command = await one_row(cluster, node, _OF_STANDBY)
        lifetime = await _shorten_slot_lifetime(cluster, stack, primary, slot) if slot else ""
        address, relay = cluster.lab.hosts[node].address, ""
        for other in cluster.spec.nodes:
            if other.name != primary and await rows(cluster, other.name, _SERVES, (address,)):
                relay = other.name
        base_copy = await base_copy_of(cluster, node)
        return cls(cluster, stack, node, primary, settings, slot, lifetime, restore_command, relay, base_copy)

    @property
    def _slot_limit(self) -> str:
        """The setting that limits the WAL of a slot, with its value, or ""."""
        for name, unlimited in (("max_slot_wal_keep_size", "-1"), ("idle_replication_slot_timeout", "0")):
            if self.settings.get(name, unlimited) != unlimited:
                return f"{name} ({self.settings[name]})"
        return ""

    @property
    def _is_slot_unlimited(self) -> bool:
        return bool(self.slot) and not self.slot_lifetime and not self._slot_limit

    @property
    def _keep_setting(self) -> str:
        return "wal_keep_size" if "wal_keep_size" in self.settings else "wal_keep_segments"

    @property
    def _archives(self) -> bool:
        command = self.settings["archive_command"]
        has_method = self.settings.get("archive_library") or (command and not stores_nothing(command))
        return self.settings["archive_mode"] != "off" and bool(has_method)

    async def is_slot_due(self) -> bool:
        is_expiring = self.slot_lifetime and not self.relay
        return bool(is_expiring and await rows(self.cluster, self.primary, _HAS_SLOT, (self.slot,)))

    async def let_wal_pass(self) -> str:
        if self.relay:
            raise UnavailableError(f"{self.node} replicates through {self.relay}, and not from the primary")
        (self.missed_file,) = await one_row(self.cluster, self.primary, _CURRENT_FILE)
        passage = WalPassage(self.cluster, self.stack, self.primary)
        await self._write_wal(passage)
        position = await passage.release_slots(keeping=self.slot)
        scaled = {self._keep_setting: "0"}
        if self._slot_limit:
            scaled["max_slot_wal_keep_size"] = _SCALED_SLOT_LIMIT
        await self._set(scaled)
        _note_scaling(self.cluster, joined(list(scaled)))
        try:
            await self._recycle()
        finally:
            await self._set({name: self.settings[name] for name in scaled})
        self._choose_way_back()
        if self.way_back == FROM_ARCHIVE:
            # A refusal that is the user's own mistake will fail the standby's return.
            with contextlib.suppress(ClusterError):
                await PgBackRestCheck(self.cluster, self.stack).run()
        return position

    async def _write_wal(self, passage: WalPassage) -> None:
        """A primary whose archiver fails recycles no WAL, so no absence can be tested, whoever is at fault."""
        try:
            await passage.write_files()
        except StalledError:
            raise
        except (ClusterError, InconclusiveError) as error:
            if tool := other_tool(self.settings["archive_command"]):
                raise UnavailableError(f"Outlast cannot test an archive of {tool}") from error
            raise InconclusiveError(error.message) from error

    async def _set(self, settings: dict[str, str]) -> None:
        for name, value in settings.items():
            await rows(self.cluster, self.primary, f"ALTER SYSTEM SET {name} = '{value}'")
        await rows(self.cluster, self.primary, "SELECT pg_reload_conf()")

    async def _recycle(self) -> None:
        """Run checkpoints until the file that the standby needs is gone. A slot without a limit keeps it."""

        async def kept() -> str:
            await rows(self.cluster, self.primary, "CHECKPOINT", timeout_s=_RECYCLE_S)
            is_kept = await rows(self.cluster, self.primary, _HAS_FILE, (self.missed_file,))
            return f"it keeps {self.missed_file}" if is_kept and not self._is_slot_unlimited else ""

        await wait_for(kept, _RECYCLE_S, f"{self.primary} to recycle its WAL")

    def _choose_way_back(self) -> None:
        if self._is_slot_unlimited:
            self.way_back = _FROM_SLOT
        elif tool := other_tool(self.restore_command):
            self.obstacle = f"Outlast cannot test an archive of {tool}"
        elif self.restore_command and self._archives:
            self.way_back = FROM_ARCHIVE
        else:
            lacking = "restore_command" if self._archives else "WAL archive"
            self.obstacle = (
                f"your files have no {lacking}, so a standby must be rebuilt once its WAL is recycled"
            )

    async def was_copied_again(self) -> bool:
        return await base_copy_of(self.cluster, self.node) != self.base_copy

    async def fetch_trouble(self) -> str:
        if self.way_back != FROM_ARCHIVE:
            return ""
        values = {"f": self.missed_file, "r": self.missed_file, "p": _FETCHED, "%": "%"}
        command = re.sub("%([frp%])", lambda placeholder: values[placeholder[1]], self.restore_command)
        facts, lab = self.cluster.facts["hosts"][self.node], self.cluster.lab
        unit = next(facts["units"][name] for name in SERVERS if name in facts["units"])
        script = f"cd {quote(facts['data'])}\nsh -c {quote(command)}\ntest -s {_FETCHED}"
        done = await try_script(lab, self.node, script, unit=unit)
        if not done.code:
            return ""
        output = quoted(lab, done.stdout + done.stderr) or "it printed nothing"
        missed = f"{self.missed_file}, which {self.primary} has archived and recycled"
        return f"restore_command on {self.node} does not find {missed}: {output.rstrip('.')}."

    def facts(self, *, has_caught_up: bool) -> tuple[list[str], list[str]]:
        kept, lacking = self._kept_for_standby(), self._lacking_in_archive()
        risks = [kept] if self._is_slot_unlimited else []
        if self._archives and self.settings["archive_timeout"] == "0":
            risks.append(lacking)
        return [self._missable(has_caught_up), kept, lacking], risks

    def _missable(self, has_caught_up: bool) -> str:
        if self._is_slot_unlimited:
            return "A standby may miss any amount of WAL, because its slot keeps it."
        if has_caught_up:
            return "A standby may miss as much WAL as the archive holds."
        value = self.settings[self._keep_setting]
        amount = "the WAL since the last checkpoint"
        if value != "0":
            amount = f"the WAL that {self._keep_setting} ({value}) keeps"
        if self.slot and self.slot_lifetime:
            amount = f"the WAL of {self.slot_lifetime}, which its slot keeps, or else {amount}"
        elif self.slot:
            amount = f"the WAL that {self._slot_limit} lets its slot keep"
        return f"A standby may miss only {amount}. Beyond that, it needs the archive or a rebuild."

    def _kept_for_standby(self) -> str:
        if not self.slot:
            return "A lost standby makes the primary keep no more WAL, because it has no slot."
        limits = [self._slot_limit] if self._slot_limit else []
        if self.slot_lifetime:
            limits.append(f"the end of its slot after {self.slot_lifetime}")
        if limits:
            return f"The WAL that a lost standby makes the primary keep is limited by {joined(limits)}."
        return (
            "Nothing limits the WAL that a lost standby makes the primary keep, so its slot can fill the disk. "
            "From PostgreSQL 13, max_slot_wal_keep_size limits it."
        )

    def _lacking_in_archive(self) -> str:
        if not self._archives:
            return "No WAL is archived. If every node is lost, so is every commit since your last backup."
        if (timeout := self.settings["archive_timeout"]) != "0":
            return (
                f"If every node is lost, the archive lacks up to {timeout} of commits (archive_timeout), "
                "and more if archiving is behind."
            )
        return (
            f"If every node is lost, the archive lacks up to {self.settings['wal_segment_size']} of WAL. "
            "That can be any number of seconds of commits, because archive_timeout is 0."
        )


async def _shorten_slot_lifetime(cluster: StackCluster, stack: Stack, primary: str, slot: str) -> str:
    """Return how long Patroni keeps a lost member's slot, or "" if it is kept. Remove that wait in the lab."""
    dynamic = Deployment.of(stack).patroni.dynamic
    is_permanent = any(key.partition(".")[0] == slot for key in dynamic.settings.below("slots").entries)
    if cluster.facts["manager"] != "patroni" or not dynamic.uses_slots or is_permanent:
        return ""
    ttl_s = dynamic.timing["ttl"]
    if re.match(r"[1-3]\.", cluster.facts.get("versions", {}).get("Patroni", "")):
        return f"{ttl_s} s (ttl)"
    done = await cluster.patronictl(primary, "edit-config", "--force", "-q", "-s", "member_slots_ttl=0")
    if done.code:
        raise ClusterError(f"patronictl on {primary} cannot shorten member_slots_ttl")
    _note_scaling(cluster, "member_slots_ttl")
    return f"{ttl_s + dynamic.member_slots_ttl_s} s (ttl and member_slots_ttl)"


def _note_scaling(cluster: StackCluster, names: str) -> None:
    lab = "the lab scales that down while a standby is away"
    cluster.add_differences(
        [LabDifference(file=cluster.facts["files"][0], yours=names, lab=lab, decisive=False)]
    )
