"""Tests the user's own alerting rules in the alerts drill.

The test shows which injected failures trigger each rule, and which rules can never fire. Prometheus evaluates
the user's rules alongside the built-in rules during the drill. A rule can never fire if it needs a series
that Prometheus does not have, such as a metric that an exporter has renamed or a label that nothing sets.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import signal
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Final, Protocol
from urllib.parse import quote

from outlast._internal.base.clock import deadline_ns, now_ns, seconds_between
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.lab.clusters.service_registry import process_ids
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.monitoring import prometheus
from outlast._internal.monitoring.exporter.alert_log import OWN_LABEL, AlertEvent, AlertLog
from outlast._internal.monitoring.promql import Selector, lacking, selectors
from outlast._internal.monitoring.rule_file import OwnRule, RuleFile
from outlast._internal.monitoring.services import watcher

ASK_TIMEOUT_S: Final = 10.0
LOAD_TIMEOUT_S: Final = 20.0
HEARING_S: Final = 30.0
"""The longest extra time, in seconds, that a fault stays in place while the drill waits for the user's alerts.

That is long enough for Prometheus to scrape even its least frequent job twice.
"""

POLL_S: Final = 0.1
LABELS_SHOWN: Final = 4
_MATCHER: Final = re.compile(r"([a-zA-Z_][a-zA-Z0-9_]*)\s*(?:=~|!~|!=|=)")
_MADE_BY_PROMETHEUS: Final = ("ALERTS", "ALERTS_FOR_STATE")


class CauseWindow(Protocol):
    """A period of the alerts drill that covers one injected failure (the cause) and the recovery from it.

    The drill's fault-free period is a window too. Its ``due_ns`` is 0.
    """

    @property
    def cause(self) -> str:
        """The description of the cause."""
        ...

    @property
    def start_ns(self) -> int:
        """When the period began."""
        ...

    @property
    def due_ns(self) -> int:
        """When the cause's last fault was injected."""
        ...

    @property
    def end_ns(self) -> int:
        """When the period ended."""
        ...


@dataclass(frozen=True, slots=True)
class LackingSeries:
    """A series that a rule requires and Prometheus does not have.

    Attributes:
        series: The rule's selector for the series.
        words: An explanation for the user, which names the closest metric or the label values that do exist.
    """

    series: str
    words: str


@dataclass(frozen=True, slots=True)
class OwnRuleRow:
    """The result for one of the user's rules.

    Attributes:
        lacks: The series that the rule requires and Prometheus does not have.
        fired: The injected failures that triggered the rule, each with the seconds from its injection to the alert.
        false_alarms: How often the rule fired during, or throughout, the fault-free period.
        is_constant: Whether the rule's expression has no selectors, and so depends on no metric.
    """

    rule: OwnRule
    lacks: tuple[LackingSeries, ...]
    fired: tuple[tuple[str, float], ...]
    false_alarms: int
    is_constant: bool

    @property
    def state(self) -> str:
        """One of ``cannot-fire``, ``recorded``, ``constant``, ``false-alarm``, ``fired`` and ``not-fired``.

        ``not-fired`` means that the rule can fire, but none of the failures that the drill injected triggered it.
        """
        if self.lacks:
            return "cannot-fire"
        if not self.rule.is_alert:
            return "recorded"
        if self.is_constant:
            return "constant"
        if self.false_alarms:
            return "false-alarm"
        return "fired" if self.fired else "not-fired"

    @property
    def is_good(self) -> bool:
        """Whether the rule can fire and, unless it is constant, had no false alarms."""
        return self.state not in ("cannot-fire", "false-alarm")

    def to_document(self) -> dict[str, JSON]:
        """Return the row as ``--json`` prints it."""
        return {
            "rule": self.rule.name,
            "kind": "alert" if self.rule.is_alert else "record",
            "state": self.state,
            "expr": " ".join(self.rule.expr.split()),
            "for_s": self.rule.for_s,
            "drilled_for_s": self.rule.drilled_for_s,
            "lacks": [{"series": lack.series, "words": lack.words} for lack in self.lacks],
            "fired": [{"cause": cause, "delay_s": delay_s} for cause, delay_s in self.fired],
            "false_alarms": self.false_alarms,
        }


class OwnRules:
    """Loads a user's rule file into a lab's Prometheus, and evaluates the results."""

    def __init__(self, cluster: Cluster, file: RuleFile) -> None:
        service = watcher(cluster.spec, "prometheus")
        assert service is not None  # ``check_watched`` has verified that the lab has Prometheus
        self._cluster = cluster
        self._service = service
        self._file = file
        self._start_ns = now_ns()

    async def load(self) -> None:
        """Load the rules into Prometheus. Raises ClusterError if it does not accept them."""
        await self._cluster.lab.hosts[self._service.name].put(
            prometheus.OWN_RULES_FILE, self._file.drilled.encode()
        )
        await self._reload(loaded=True)

    async def unload(self) -> None:
        """Remove the rules from Prometheus. Raises ClusterError if Prometheus does not unload them."""
        folder = self._cluster.lab.hosts[self._service.name].folder
        (folder / prometheus.OWN_RULES_FILE).unlink(missing_ok=True)
        await self._reload(loaded=False)

    async def hear(self, log: AlertLog, start_ns: int) -> None:
        """Wait up to ``HEARING_S`` until each of the user's alerts that can fire has fired since ``start_ns``."""
        possible = [
            rule
            for rule, lacks in (await self.lacks()).items()
            if rule.is_alert and not lacks and selectors(rule.expr)
        ]
        deadline = deadline_ns(HEARING_S)
        while now_ns() < deadline:
            events = [event for event in log.events() if event.is_firing and event.at_ns >= start_ns]
            if all(_events_of(rule, events) for rule in possible):
                return
            await asyncio.sleep(POLL_S)

    async def lacks(self) -> dict[OwnRule, tuple[LackingSeries, ...]]:
        """Return the series that each rule requires and that Prometheus has not seen since 60 s before the drill."""
        names: list[str] = []
        there: dict[Selector, bool] = {}
        series = {}
        for rule in self._file.rules:
            for selector in selectors(rule.expr):
                if selector not in there:
                    there[selector] = selector.name in _MADE_BY_PROMETHEUS or await self._has(selector.text)
            missing = lacking(rule.expr, lambda selector: there[selector])
            if missing and not names:
                names = [str(name) for name in await self._ask("/api/v1/label/__name__/values")]
            series[rule] = tuple([await self._described(selector, names) for selector in missing])
        return series

    async def rows(self, log: AlertLog, stretches: Sequence[CauseWindow]) -> tuple[OwnRuleRow, ...]:
        """Return the result for each rule."""
        return rows_of(await self.lacks(), log.events(), stretches)

    async def _described(self, selector: Selector, names: Sequence[str]) -> LackingSeries:
        if selector.name not in names:
            near = get_close_matches(selector.name, names, n=1, cutoff=0.7)
            reason = "no target exports this metric" + (f"; the closest match is {near[0]}" if near else "")
            return LackingSeries(selector.text, reason)
        wanted = _MATCHER.findall(selector.text)
        series = await self._ask(f"/api/v1/series?match[]={quote(selector.name)}")
        seen = {
            label: sorted({str(entry.get(label, "")) for entry in series if isinstance(entry, Mapping)})
            for label in wanted
            if label != "__name__"
        }
        has = "; ".join(
            f"{label} is {', '.join(value or 'not set' for value in values[:LABELS_SHOWN])}"
            for label, values in seen.items()
        )
        return LackingSeries(
            selector.text, f"{selector.name} is exported, but not with these label values: {has}"
        )

    async def _has(self, selector: str) -> bool:
        range_s = int(seconds_between(self._start_ns, now_ns())) + 60
        query = f"count(last_over_time({selector}[{range_s}s]))"
        answer = await self._ask(f"/api/v1/query?query={quote(query)}", "result")
        return bool(answer)

    async def _ask(self, path: str, field: str | None = None) -> list[object]:
        """Return the list in a Prometheus API response. Raises ClusterError if the request fails."""
        address = (self._service.address, prometheus.PORT)
        try:
            answer = await http.request(self._cluster.lab, address, "GET", path, timeout_s=ASK_TIMEOUT_S)
        except OSError as error:
            raise ClusterError(
                f"cannot reach Prometheus: {error}", hint="run outlast doctor --lab NAME to find the cause"
            ) from error
        data = answer.field("data")
        if answer.status != 200:
            raise ClusterError(
                f"Prometheus returned HTTP {answer.status} for {path}: {answer.field('error')}"
            )
        items = data.get(field) if field is not None and isinstance(data, Mapping) else data
        return items if isinstance(items, list) else []

    async def _reload(self, *, loaded: bool) -> None:
        name = self._service.name
        host = self._cluster.lab.hosts[name]
        await host.signal(signal.SIGHUP, pids=await process_ids(self._cluster, name, prometheus.PROCESS))

        async def unmet() -> str:
            groups = await self._ask("/api/v1/rules", "groups")
            has = any(
                isinstance(group, Mapping) and str(group.get("name")).startswith("own-") for group in groups
            )
            return "" if has is loaded else f"the rules are {'still loaded' if has else 'not loaded yet'}"

        await wait_for(
            unmet, LOAD_TIMEOUT_S, f"Prometheus to {'load' if loaded else 'unload'} {self._file.path}"
        )


@contextlib.asynccontextmanager
async def own_rules(
    cluster: Cluster, file: RuleFile | None, say: Callable[[str], None]
) -> AsyncIterator[OwnRules | None]:
    """Load a file's rules into Prometheus for the duration of a with block. Yields None if ``file`` is None.

    Raises ClusterError if Prometheus does not accept the rules.
    """
    if file is None:
        yield None
        return
    rules = OwnRules(cluster, file)
    try:
        await rules.load()
        say(f"loaded {len(file.rules)} rule{'' if len(file.rules) == 1 else 's'} from {file.path}")
        yield rules
    finally:
        with contextlib.suppress(ClusterError, HostError):  # if the lab is gone, so are the rules
            await rules.unload()


def rows_of(
    lacks: Mapping[OwnRule, tuple[LackingSeries, ...]],
    events: Sequence[AlertEvent],
    stretches: Sequence[CauseWindow],
) -> tuple[OwnRuleRow, ...]:
    """Return the result for each rule, given its missing series and the alerts that were received.

    A pure function; O(rules × events × stretches).
    """
    return tuple(
        _row(rule, missing, _events_of(rule, events) if rule.is_alert else [], stretches)
        for rule, missing in lacks.items()
    )


def _events_of(rule: OwnRule, events: Sequence[AlertEvent]) -> list[AlertEvent]:
    """Return the events of one alerting rule, without those of other rules that have the same name."""
    return [event for event in events if event.name == rule.name and (OWN_LABEL, rule.label) in event.labels]


def _row(
    rule: OwnRule,
    lacks: tuple[LackingSeries, ...],
    events: Sequence[AlertEvent],
    stretches: Sequence[CauseWindow],
) -> OwnRuleRow:
    times = [event.at_ns for event in events if event.is_firing]
    fired = []
    false_alarms = 0
    for stretch in stretches:
        heard = [at_ns for at_ns in times if stretch.start_ns <= at_ns < stretch.end_ns]
        if heard and stretch.due_ns:
            delay_s = max(0.0, round(seconds_between(stretch.due_ns, min(heard)), 3))
            fired.append((stretch.cause, delay_s))
        elif not stretch.due_ns:
            false_alarms += len(heard) + _count_firing_throughout(events, stretch)
    return OwnRuleRow(rule, lacks, tuple(fired), false_alarms, not selectors(rule.expr))


def _count_firing_throughout(events: Sequence[AlertEvent], stretch: CauseWindow) -> int:
    """Count the alerts that arrived before a period and were still firing at its end.

    Alertmanager repeats them only after hours. One that resolves during the period may date from the lab's start.
    """
    latest = {event.labels: event for event in events if event.at_ns < stretch.end_ns}
    return sum(event.is_firing and event.at_ns < stretch.start_ns for event in latest.values())
