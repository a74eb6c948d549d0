"""A rule of the review: its texts, its example, and the checks that report it.

A rule is written once, as the decorator of its check::

    @ReviewRule(name="haproxy-mode", severity="error", summary="{backend} uses mode http", ...)
    def check_mode(deployment: Deployment) -> Iterator[Problem]:
        ...

If a rule concerns several programs, assign it to a constant, and decorate each program's check with that constant.

A value that the files leave open is an ``UnknownValue``, which ends the check when it is used. Decorate a check with
``each_patroni`` or another decorator from ``review/subjects.py``, so that it skips only that node.

Confirm the behaviour with the real program or its source, and cite that. tests/ci/review/test_rule_examples.py puts
the rule's bad and good examples into a sound cluster, and checks that a ``fix`` removes the finding and raises no new
error.

A correction that changes how a cluster fails over must state its ``cost``, and must fit two nodes, two with a
witness, and three. List it in tests/support/advised_clusters.py. ``make proof`` then applies it as printed, and fails
if a lab shows a finding that was not there before.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from outlast._internal.deployment.formats.settings import Edit, FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.results.history.coverage import TOUR
from outlast._internal.results.history.duties import FOLLOWS as FOLLOWS
from outlast._internal.results.history.duties import TAKES_OVER as TAKES_OVER
from outlast._internal.results.history.duties import Duty


@dataclass(frozen=True, slots=True)
class Problem:
    """A setting that breaks a rule.

    Attributes:
        words: The values for the placeholders in the rule's message templates. ``{key}`` and ``{value}`` are
            filled in from the setting.
        fix: The edit of the setting's file that removes the problem, if there is a mechanical one.
        is_certain: False if something outside the files could resolve the problem. An error then becomes a
            warning.
        unless_reported: Other settings. If another problem is reported on the line of one of them, this problem is
            dropped.
    """

    at: FileSetting
    words: Mapping[str, object] = field(default_factory=dict)
    fix: Edit | None = None
    is_certain: bool = True
    unless_reported: Sequence[FileSetting] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleExample:
    """Lines that break a rule, and lines that do not. The manual shows both, and a test reviews both.

    Attributes:
        cluster: The correctly configured cluster into which the test puts the lines; see
            ``tests/support/sound_clusters.py``.
        files: A pattern for the files that get the lines. If no file matches, the test creates that file.
        replaces: The text that the test replaces with ``bad`` or ``good``. The default is the text of ``good``. If
            the files do not contain that default, the test appends the lines.
        given: Edits that the test makes before it adds either ``bad`` or ``good``. Each is a file pattern, an old
            text and its replacement.
        has_escapes: Whether ``bad`` uses Python escapes, such as ``\\r``, for invisible bytes.
        rto_s: The recovery time objective with which the test reviews both ``bad`` and ``good``.
    """

    cluster: str
    files: str
    bad: str
    good: str
    replaces: str = ""
    given: Sequence[tuple[str, str, str]] = ()
    has_escapes: bool = False
    rto_s: float | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewRule:
    """A mistake or a trade-off that the review reports.

    Attributes:
        name: The rule's identifier. It must never change, because users refer to it in ignore comments.
        title: What is wrong, in general terms, for the list of rules.
        severity: "error" means that the mistake breaks start-up, failover, replication, routing or the durability
            that the configuration promises.
        summary: A message that says what is wrong in the user's file, and names the setting.
        consequence: Why the mistake matters.
        correction: What to change.
        cost: What the correction gives up, or "" if nothing.
        usual_words: Default values for the placeholders in the texts. They are used in the manual, and
            wherever a problem supplies no value.
        source: The part of the program's source or manual, or the command, that confirms the rule.
        example: A bad and a good example. It is None only for a rule about running hosts.
        rollout: The instructions for putting the correction into effect. None selects the usual instructions for the
            kind of file that holds the setting.
        needs_restart: Whether PostgreSQL must restart for the correction.
        compares_files: Whether the rule compares several files. If so, an error becomes a warning unless the
            reported file certainly belongs to the cluster.
        is_trade_off: Whether many well-run clusters choose this setting. A report then gives the finding one
            line, at the end.
        hides_others: Whether a violation makes the other findings in the same file misleading, so that they are
            dropped.
        settled_by: The failure of an assessment that shows the predicted outage, or "" if no failure can both confirm
            and refute it.
        duty: The duty that the mistake breaks, if the tour settles it. Set it instead of ``settled_by``.
    """

    name: str
    title: str
    severity: Literal["error", "warning", "note"]
    summary: str
    consequence: str
    correction: str
    cost: str = ""
    usual_words: Mapping[str, str] = field(default_factory=dict, hash=False)
    source: str
    example: RuleExample | None
    rollout: str | None = None
    needs_restart: bool = False
    compares_files: bool = False
    is_trade_off: bool = False
    hides_others: bool = False
    settled_by: str = ""
    duty: Duty | None = None

    @property
    def settling_failure(self) -> str:
        """The failure that settles the rule's prediction, as ``--only`` takes it, or ""."""
        return TOUR if self.duty else self.settled_by

    def __call__(self, find: Callable[[Deployment], Iterable[Problem]]) -> RuleCheck:
        """Make a function a check for this rule."""
        return RuleCheck(self, find)


@dataclass(frozen=True, slots=True)
class RuleCheck:
    """A function that finds where a deployment breaks a rule."""

    rule: ReviewRule
    find: Callable[[Deployment], Iterable[Problem]]
