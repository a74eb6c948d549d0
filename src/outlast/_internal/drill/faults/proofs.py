"""What proves a signal or a partition, and what ends it. Each place only gathers the observations."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import Effect, End
from outlast._internal.results.history.history import Ending

KNOCK_S: Final = 0.5
"""How long a connection must go unanswered to count as cut."""


def on_every_target(effects: Sequence[Effect]) -> Effect:
    """Combine the effects on a fault's targets. The first target that was not hit decides."""
    for effect in effects:
        if not effect.bit:
            return effect
    return Effect(bool(effects), "; ".join(effect.words for effect in effects))


@dataclass(frozen=True, slots=True)
class SignalledProcesses:
    """The processes of one program on one host, after a signal.

    Attributes:
        pids: The processes that were signalled.
        states: The state letter from proc_pid_stat(5) of each process that the program has now, without zombies.
        pauses: Whether the signal suspends the processes, instead of ending them.
    """

    program: str
    host: str
    pids: Collection[int]
    states: Mapping[int, str]
    pauses: bool

    def effect(self) -> Effect:
        """Return whether all the processes are gone or, for a pause, whether some are left and all are suspended."""
        left = [pid for pid in self.pids if pid in self.states]
        if spared := [str(pid) for pid in left if not (self.pauses and self.states[pid] in "Tt")]:
            return Effect(False, f"{self.host}: these PIDs are still running: {', '.join(spared)}")
        hit, outcome = (left, "suspended") if self.pauses else (self.pids, "terminated")
        if not hit:
            return Effect(False, f"{self.program} was not running on {self.host}")
        return Effect(
            True, f"{self.program} on {self.host}: {plural(len(hit), 'process', 'processes')} {outcome}"
        )

    def end(self) -> End | None:
        """Return how a signal that took effect has ended, or None while the program is still down or suspended."""
        subject = f"{self.program} on {self.host}"
        left = {self.states[pid] for pid in self.pids if pid in self.states}
        if self.pauses and left:  # a child that was forked just before the signal is not a restart
            return End(Ending.LEAKED, f"{subject} is running again") if left & {"R", "S"} else None
        if self.states.keys() - self.pids:
            return End(Ending.RECOVERED, f"{subject} was restarted")
        return End(Ending.RECOVERED, f"the paused {subject} was killed") if self.pauses else None


def require_one_instance(program: str, host: str, running: Sequence[tuple[int, str, int]]) -> None:
    """Raise HostError unless the (pid, state, parent) entries are one tree. A second may be another cluster's."""
    pids = {pid for pid, _state, _parent in running}
    if (count := sum(parent not in pids for _pid, _state, parent in running)) != 1:
        raise HostError(f"{host}: expected one instance of {program}, found {count}")


def require_links(host: str, reached: Collection[str], dcs: Collection[str] = ()) -> None:
    """Raise HostError unless the peers that a host reaches before a partition can prove that partition.

    Args:
        dcs: The DCS members to be cut off. If none of them answers, the host reaches its DCS in some other way.
    """
    if dcs and set(dcs).isdisjoint(reached):
        raise HostError(f"{host} cannot connect to {', '.join(sorted(dcs))}; check `dcs` in the cluster file")
    if not reached:
        raise HostError(
            f"cannot test the partition: {host} cannot reach any of the selected peers even before the fault"
        )


def cut_effect(host: str, before: Iterable[str], reached: Collection[str]) -> Effect:
    """Return whether a host reaches none of the peers that it reached before a partition."""
    if reached:
        return Effect(False, f"{host} can still reach {', '.join(reached)}")
    return Effect(True, f"{host} can no longer reach {', '.join(before)}")
