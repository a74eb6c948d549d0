"""The duties of a cluster's redundant parts, and whether the tour saw each of them done."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import Final, Literal, cast

from outlast._internal.base.documents import Documented
from outlast._internal.results.history.duties import Duty, DutyKind
from outlast._internal.results.history.rollout import ROLLOUT, ROLLOUT_BACK, ROLLOUT_POWER_OFF, RunbookStep
from outlast._internal.results.history.second_loss import LossCount
from outlast._internal.results.history.stuck_part import StuckPart

DutyState = Literal["proved", "failed", "untested"]

TOUR: Final = "tour"
"""The name that stands for all steps of the tour. Each step's own name starts with ``tour-``."""
RECOVERY: Final = "recovery"
"""The name that stands for the steps of the tour that rebuild a node or restore a backup."""
SECOND_LOSS: Final = "second-loss"
"""The name that stands for the steps of the tour that lose several nodes in turn."""
STANDBY_THEN_PRIMARY: Final = "standby-then-primary"
"""A failure whose name stands for the step that loses all standbys first, wherever that step can run."""
SITES: Final = "sites"
"""The name that stands for the steps of the tour that test a standby site."""
SITE_FOLLOW: Final = f"{TOUR}-site-follows"
SITE_TAKEOVER: Final = f"{TOUR}-site-takes-over"
"""The step that promotes a standby site. An operator decides when to do that, so no RTO judges its downtime."""
DUTIES: Final = "duties"
"""The name of the finding whose evidence holds the duties of a step."""
PAUSED_NS: Final = "paused_ns"
"""A key in a fault's details: the start and the end of a period in which the tour kept the clients from writing."""
PROBED_CAUSE: Final = "probed-duty"
"""Stands among the rules of a finding whose cause is that of its failed duty."""

_RECOVERY_STEPS: Final = (f"{TOUR}-rebuild-", f"{TOUR}-restore")

_NOT_STORED: Final = cast("DutyKind", None)

NEEDS_HOSTS: Final = "but needs"
BY_OPERATOR: Final = "by an operator"
BY_RUNBOOK: Final = "by the runbook"
NO_BACKUP: Final = "there is no backup to restore"
FROM_ARCHIVE: Final = "from the archive"
FROM_BACKUP: Final = "from a backup"
SHARED_NAME: Final = "with a shared name"
ANY_NAME: Final = "under any name"
"""The last two say why a standby site can confirm the main site's commits."""
WHOLE_CLUSTER: Final = "cluster"
"""The host of a duty that no single host has, such as a port on a virtual address or a replication slot."""


@dataclass(frozen=True, slots=True)
class HostDuty(Documented):
    """One cell of the matrix of hosts and duties.

    Attributes:
        duty: The duty's label.
        reason: Why the duty is proved, what went wrong with a failed one, or why it is untested.
        label: A few words that qualify the state, such as "by switchover", "by an operator" or "under db1".
        downtime_s: How long the clients waited for this duty, if that was measured.
        step: The step of the tour that decided the state, as ``--only`` and ``--accept`` take it.
        is_testable: False if no step can test the duty here. It then does not prevent a pass.
        is_accepted: Whether a failure is tolerated, because of ``--accept`` or as a remaining risk.
        name: The name by which ``--accept`` takes a port, a database or a login that the files offer, or "".
        never_worked: Whether that entry was tried before and after the faults, always in vain. Its failover is then
            untested. The duty has failed if the review predicted this.
        cause: A sentence on why it failed, if a probe or the failing program has shown that.
        facts: Sentences about what the test showed, such as how much WAL a standby may miss.
        risks: Sentences about what endangers the data although it fails no duty, such as having no backup.
        subject: See ``Duty``.
        evidence: What was seen of a proved duty, such as a row that came back or a line of the manager's log.
        is_inconclusive: Whether it is untested for a reason that every further run would meet too.
        assumed: What its proof took for granted because the files cannot state it, each with how to state it.
        stuck: Where the clients' writes were stuck when it failed, or None if their path was not probed.
        losses: How many lost nodes the cluster survived, if the duty is about a second loss.
        runbook: An operator's steps that its test ran, each with its state.
        lost_writes: How many acknowledged writes a promoted standby site lacks.
        lost_s: The period in which those writes were acknowledged.
    """

    host: str
    duty: str
    state: DutyState = "untested"
    reason: str = ""
    label: str = ""
    downtime_s: float | None = None
    step: str = ""
    is_testable: bool = True
    is_accepted: bool = False
    name: str = ""
    never_worked: bool = False
    cause: str = ""
    facts: tuple[str, ...] = ()
    risks: tuple[str, ...] = ()
    _: KW_ONLY
    kind: DutyKind = _NOT_STORED
    subject: str = ""
    evidence: tuple[str, ...] = ()
    is_inconclusive: bool = False
    assumed: tuple[str, ...] = ()
    stuck: StuckPart | None = None
    runbook: tuple[RunbookStep, ...] = ()
    losses: LossCount | None = None
    lost_writes: int | None = None
    lost_s: float | None = None

    def __post_init__(self) -> None:
        """Give its kind to a duty that an earlier release stored with only its label, whichever reader loads it."""
        if self.kind is _NOT_STORED:
            duty = Duty.from_label(self.duty)
            object.__setattr__(self, "kind", duty.kind)
            object.__setattr__(self, "subject", duty.subject)

    @classmethod
    def untested(cls, host: str, duty: Duty, reason: str = "", *, step: str = "") -> HostDuty:
        """Return a duty that prevents a pass until it is proved."""
        return cls(host, duty.label, reason=reason, step=step, kind=duty.kind, subject=duty.subject)

    @classmethod
    def untestable(cls, host: str, duty: Duty, reason: str) -> HostDuty:
        """Return a duty that no step can test here, and that does not prevent a pass."""
        return replace(cls.untested(host, duty, reason), is_testable=False)

    @classmethod
    def inconclusive(cls, host: str, duty: Duty, reason: str) -> HostDuty:
        """Return a duty that was tried, but that the lab cannot decide. It prevents a pass, and is not tried again."""
        return replace(cls.untested(host, duty, reason), is_inconclusive=True)

    def as_proved(self, reason: str, *evidence: str, label: str = "") -> HostDuty:
        """Return this duty as proved. Without evidence it stays untested, because a lack of errors proves nothing."""
        seen = tuple(filter(None, evidence))
        if not seen:
            return replace(self, state="untested", reason="no error occurred, but it was not seen to work")
        return replace(self, state="proved", reason=reason, label=label, evidence=seen)

    def assuming(self, *clauses: str) -> HostDuty:
        """Return this duty with some assumptions, which its reason names too. Only a proof rests on any."""
        new = [clause for clause in dict.fromkeys(clauses) if clause and clause not in self.assumed]
        if self.state != "proved" or not new:
            return self
        reason = ". Assumed: ".join([self.reason, *new])
        return replace(self, reason=reason, assumed=(*self.assumed, *new))

    def as_failed(self, reason: str, *, label: str = "", cause: str = "") -> HostDuty:
        return replace(self, state="failed", reason=reason, label=label, cause=as_cause(cause))

    @property
    def task(self) -> Duty:
        """The duty that this cell is about."""
        return Duty(self.kind, self.subject)

    @property
    def reads_archive(self) -> bool:
        """Whether its proof fetched WAL or a backup that another host had stored."""
        return self.kind is DutyKind.RESTORE or self.label in (FROM_ARCHIVE, FROM_BACKUP)

    @property
    def is_decided(self) -> bool:
        """Whether another run of the same step has nothing to add."""
        return self.state != "untested" or not self.is_testable or self.never_worked or self.is_inconclusive


def as_cause(clause: str) -> str:
    """Return a clause as a duty's ``cause``. Its first letter is kept, because it may start with a program's name."""
    return f"{clause.rstrip('.')}." if clause else ""


def is_tour_step(name: str) -> bool:
    return name.startswith(f"{TOUR}-")


def groups_of(name: str) -> tuple[str, ...]:
    """Return the names that stand for a failure together with others, in ``--only`` and ``--accept``."""
    if name.startswith(_RECOVERY_STEPS):
        return TOUR, RECOVERY
    if name == f"{TOUR}-standbys-then-primary":
        return TOUR, SECOND_LOSS, STANDBY_THEN_PRIMARY
    if name == f"{TOUR}-primary-then-successor":
        return TOUR, SECOND_LOSS
    if name.startswith(f"{TOUR}-site-"):
        return TOUR, SITES
    if name in (ROLLOUT_POWER_OFF, ROLLOUT_BACK):
        return (ROLLOUT,)
    return (TOUR,) if is_tour_step(name) else ()


def open_duties(coverage: Iterable[HostDuty]) -> list[HostDuty]:
    """Return the duties that the plan could test and did not. They prevent a pass."""
    return [
        duty for duty in coverage if duty.state == "untested" and duty.is_testable and not duty.is_accepted
    ]


def unaccepted_entries(duties: Iterable[HostDuty], accepted: Sequence[str]) -> list[str]:
    """Return the names of the ports, databases and logins that never worked, and that ``accepted`` lacks."""
    return sorted({duty.name for duty in duties if duty.never_worked}.difference(accepted))


def undecided_duties(planned: Iterable[HostDuty], results: Sequence[HostDuty]) -> list[HostDuty]:
    """Return the duties, planned or met during a step, on which its runs have no result."""
    decided = {(duty.host, duty.task) for duty in results if duty.is_decided}
    return [duty for duty in (*planned, *results) if (duty.host, duty.task) not in decided]


def combined(duties: Iterable[HostDuty]) -> list[HostDuty]:
    """Return the worst result for each host's duty, in the order of their first mention."""
    results: dict[tuple[str, Duty], list[HostDuty]] = {}
    for duty in duties:
        results.setdefault((duty.host, duty.task), []).append(duty)
    return [_worst(same) for same in results.values()]


def _worst(results: Sequence[HostDuty]) -> HostDuty:
    assumed = (clause for duty in results for clause in duty.assumed)
    return max(results, key=_badness).assuming(*assumed)


def _badness(duty: HostDuty) -> tuple[bool, bool, bool, bool, bool, float]:
    """Rank a result. A proof replaces a result that was untestable, and a plain proof replaces a labelled one."""
    is_failed, is_open = duty.state == "failed", duty.state == "untested" and duty.is_testable
    is_proved = duty.state == "proved"
    is_plain = is_proved and not duty.label
    return is_failed, is_open, is_proved, not duty.is_accepted, is_plain, duty.downtime_s or 0.0
