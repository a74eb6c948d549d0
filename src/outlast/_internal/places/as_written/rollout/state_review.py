"""Reviews the new files and every state on the way to them, and decides which findings forbid the change."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.secrets.names import mentions_secret
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.places.as_written.rollout.states import FileState, ProgramStage, stack_in
from outlast._internal.results.history.review import ReviewItem
from outlast._internal.review.engine import check_deployment
from outlast._internal.review.files.findings import DeploymentFindings, review_order
from outlast._internal.review.ignoring import ignore_comments

_EXPECTED: Final = (
    "standby-limit",
    "host-differs",
    "patroni-seeds-differ",
    "etcd-differs",
    "version-conflict",
)
"""The rules that the steps' order handles, that any gradual change breaks, or that concern only a new cluster."""
_BREAKING: Final = (
    *("dcs-kind", "dcs-other-cluster", "patroni-scope", "duplicate-identity", "patroni-version"),
    *("keepalived-differs", "keepalived-router", "vip-manager-key", "vip-manager-value", "pgpool-differs"),
    *("haproxy-address", "haproxy-port", "haproxy-pooler-port", "haproxy-check-port", "haproxy-check-tls"),
    *("pgbouncer-port", "pgbouncer-listen", "etcd-listen", "sync-names-differ"),
)
"""The rules whose errors stop writes or risk data at once. Other errors wait for a failover or a new connection."""
_LOGINS: Final = ("patroni-login", "pooler-password-stale", "pooler-users-differ", "pgbouncer-auth-user")
_GROUP_KEYS: Final = ("wd_authkey", "auth_pass")
"""The secrets with which members know each other. While they differ, each part elects a leader of its own."""
_PASSING: Final = "This ends with the last step, so do not leave the change half done."
_SPLIT: Final = (
    "Split the change into parts that keep the cluster working, or stop the whole cluster to make it."
)


@dataclass(frozen=True, slots=True)
class WayFindings:
    """What the review finds only on the way, and sentences on why that forbids the change, or ""."""

    items: tuple[ReviewItem, ...] = ()
    obstacle: str = ""


class StateReviewer:
    """Compares the review of other states with that of the old and the new files."""

    def __init__(self, old: Deployment, new: Deployment, ignore: Collection[str]) -> None:
        self._old = old
        self._new = new
        self._ignore = ignore
        self._places = _places(old) | _places(new)
        sources = [*old.sources, *new.sources]
        self._comments = [comment for source in sources for comment in ignore_comments(source)]
        self._old_items = self._review(old)
        self._new_items = self._review(new)
        self._by_state: dict[FileState, list[ReviewItem]] = {}

    def new_error_obstacle(self) -> str:
        """Return sentences on the errors that only the new files have, or ""."""
        errors = self._beyond(_errors(self._new_items), _errors(self._old_items))
        if not errors:
            return ""
        first = errors[0]
        place = f"{first.file}:{first.line}" if first.line else first.file
        return (
            f"The new files have an error that the old ones lack. {place}: {first.summary} ({first.rule}). "
            f"{first.consequence} Correct that, and assess the change again. If you intend it, add "
            f"--ignore {first.rule}."
        )

    def on_the_way(self, stages: Sequence[ProgramStage]) -> WayFindings:
        """Review each state of `stages`."""
        found: dict[tuple[str, ...], ReviewItem] = {}
        obstacle = ""
        for stage in stages:
            by_order = [self._passing_in(order) for order in stage.orders]
            unavoidable = set.intersection(*(_breaking_rules(items) for items in by_order))
            for item in (item for items in by_order for item in items):
                is_obstacle = item.rule in unavoidable and _is_breaking(item)
                if is_obstacle and not obstacle:
                    obstacle = _obstacle_of(item)
                # Hosts that differ in one setting are one finding, whichever of them is in the minority.
                key = (item.rule, self._place(item)[1], _subject(item))
                found.setdefault(key, _as_passing(item, is_obstacle=is_obstacle))
        return WayFindings(tuple(sorted(found.values(), key=review_order)), obstacle)

    def _passing_in(self, states: Iterable[FileState]) -> list[ReviewItem]:
        items = []
        for state in states:
            if state not in self._by_state:
                mixed = replace(self._old, stack=stack_in(state, self._old.stack, self._new.stack))
                own = [item for item in self._review(mixed) if not self._is_accepted(item)]
                self._by_state[state] = self._beyond(own, self._old_items, self._new_items)
            items += self._by_state[state]
        return items

    def _is_accepted(self, item: ReviewItem) -> bool:
        """Return whether a passing finding is expected, or is turned off in the other version of its file."""
        if _is_window(item) and (self._old.stack.observed or self._new.stack.observed):
            return True  # Each collection makes up other passwords.
        return item.rule in _EXPECTED or any(
            comment.rule == item.rule
            and comment.file != item.file
            and self._places.get(comment.file) == self._place(item)
            for comment in self._comments
        )

    def _review(self, deployment: Deployment) -> list[ReviewItem]:
        findings = DeploymentFindings(deployment, check_deployment(deployment))
        turned_off = findings.ignored_by_comments()
        items = [item for item in findings.fixes if item.rule not in self._ignore and item not in turned_off]
        return sorted(items, key=review_order)

    def _beyond(self, items: Sequence[ReviewItem], *known: Sequence[ReviewItem]) -> list[ReviewItem]:
        """Return the findings that no review in `known` has, even with another value in its text."""
        texts = {self._text_key(item) for review in known for item in review}
        counts = Counter(map(self._rule_key, items))
        known_counts: Counter[tuple[str, ...]] = Counter()
        for review in known:
            known_counts |= Counter(map(self._rule_key, review))
        return [
            item
            for item in items
            if self._text_key(item) not in texts
            and counts[self._rule_key(item)] > known_counts[self._rule_key(item)]
        ]

    def _place(self, item: ReviewItem) -> tuple[str, str]:
        return self._places.get(item.file, ("", item.file.rpartition("/")[2]))

    def _rule_key(self, item: ReviewItem) -> tuple[str, ...]:
        return item.rule, *self._place(item)

    def _text_key(self, item: ReviewItem) -> tuple[str, ...]:
        return *self._rule_key(item), item.summary


def _places(deployment: Deployment) -> dict[str, tuple[str, str]]:
    """Return the host and the path of each of the user's files, by its path on this machine."""
    places: dict[str, tuple[str, str]] = {}
    for host in sorted(deployment.stack.hosts, key=lambda host: host.name):
        for path, file in host.files.items():
            places.setdefault(file.origin, (host.name, path))
    return places


def _errors(items: Iterable[ReviewItem]) -> list[ReviewItem]:
    return [item for item in items if item.severity == "error"]


def _subject(item: ReviewItem) -> str:
    """Return the summary's first word, which is the setting's name in the rules that compare hosts."""
    return item.summary.partition(" ")[0] if " differs from " in item.summary else ""


def _is_window(item: ReviewItem) -> bool:
    return item.rule in _LOGINS or mentions_secret(_subject(item))


def _is_breaking(item: ReviewItem) -> bool:
    is_harmless = _is_window(item) and _subject(item) not in _GROUP_KEYS
    return item.severity == "error" and item.rule in _BREAKING and not is_harmless


def _breaking_rules(items: Iterable[ReviewItem]) -> set[str]:
    return {item.rule for item in items if _is_breaking(item)}


def _obstacle_of(item: ReviewItem) -> str:
    return (
        f"In any order of the hosts, the files pass through an error. {item.file}: {item.summary} ({item.rule}). "
        f"{item.consequence} {_SPLIT}"
    )


def _as_passing(item: ReviewItem, *, is_obstacle: bool) -> ReviewItem:
    """Return a finding without the rule's own advice, which would be to undo or to hurry a step."""
    passing = replace(item, correction=_PASSING, cost="", has_patch=False, settled_by="", duty="")
    if is_obstacle:
        return replace(passing, correction=_SPLIT)
    if _is_window(item):
        return replace(passing, severity="note")
    return replace(passing, severity="warning") if item.severity == "error" else passing
