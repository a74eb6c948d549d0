"""Plans the tests of a standby site, and says what is left untested."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.tour import TourStep
from outlast._internal.lab.interfaces.assessment import FailureMode, ObservedSymptom
from outlast._internal.places.as_written.section import (
    SiteFacts,
    StackFacts,
    chosen_site,
    facts_of,
    runnable_site,
)
from outlast._internal.postgres.failures.standard import FailureCatalog
from outlast._internal.postgres.failures.steps import BRIEF_S, step
from outlast._internal.postgres.failures.tour import tour_failure
from outlast._internal.results.history.assessment import UntestedItem
from outlast._internal.results.history.coverage import ANY_NAME, SHARED_NAME, SITE_FOLLOW, SITE_TAKEOVER, TOUR
from outlast._internal.results.history.duties import SITE_FOLLOWS, SITE_TAKES_OVER, Duty

_POWER_OFF: Final = "primary-power-off"
_START_S: Final = 20
"""The typical time in which a standby site starts, for the estimate of a step's duration."""
_RECONNECT_S: Final = 60
"""The default wal_receiver_timeout."""
_ADVICE: Final = {
    SHARED_NAME: "Give every member a name that is unique across both sites: change name in the Patroni file of each "
    "node of the standby site, and restart Patroni there. Until then, a failover can lose confirmed commits.",
    ANY_NAME: "Let synchronous_standby_names match only the main site's own standbys. With synchronous_mode_strict, "
    "Patroni before 5.0 writes '*' there while no standby is left; then upgrade it, let the site stream from a "
    "standby, or accept this with --accept tour-site-follows.",
}


def site_steps(catalog: FailureCatalog) -> Iterator[FailureMode]:
    """Yield the steps of the tour that test the standby sites."""
    for site in facts_of(catalog.spec).get("standby_sites", ()):
        if "obstacle" in site:
            yield _unrun(catalog, site)
        else:
            yield _leader_loss(catalog, site) if site["has_supplied_upstream"] else _follow(catalog, site)
            yield _takeover(catalog, site)


def with_both_sites(catalog: FailureCatalog, failures: Sequence[FailureMode]) -> list[FailureMode]:
    """Return the main site's failures. The standby site runs in one of them, because it doubles a lab's cost."""
    site = runnable_site(facts_of(catalog.spec))
    changed = list(failures)
    for place, failure in enumerate(failures):
        if site and failure.drill.name == _POWER_OFF:
            title = f"{failure.drill.title}, with the standby site {site['name']} running"
            changed[place] = replace(failure, drill=replace(failure.drill, title=title, both_sites=True))
    return changed


def failures_of_chosen_site(catalog: FailureCatalog, site: SiteFacts) -> list[FailureMode]:
    """Return all failures of a standby site that the user chose. Its leader stands in for a primary."""
    follow, takeover = site_steps(catalog)
    loss = _leader_loss(catalog, site)
    power_off = replace(
        loss,
        drill=replace(loss.drill, name=_POWER_OFF),
        duties=tuple(replace(duty, step=_POWER_OFF) for duty in loss.duties),
        covered_by=(follow.drill.name,),
    )
    return [power_off, follow, takeover]


def _leader_loss(catalog: FailureCatalog, site: SiteFacts) -> FailureMode:
    tour = replace(catalog.tour_step(), kind="site-leader")
    title = f"The standby leader of {site['name']} loses power"
    return _site_step(catalog, site, SITE_FOLLOWS, title, tour, site["outage_s"])


def _follow(catalog: FailureCatalog, site: SiteFacts) -> FailureMode:
    tour = replace(catalog.tour_step(), kind="site-follow", candidates=tuple(catalog.candidates()))
    title = f"Each site loses its leader in turn, and {site['name']} follows"
    failure = _site_step(
        catalog, site, SITE_FOLLOWS, title, tour, site["outage_s"] + _RECONNECT_S + 3 * BRIEF_S
    )
    return replace(failure, needs_manual_recovery=catalog.blocked_commits() if tour.candidates else "")


def _takeover(catalog: FailureCatalog, site: SiteFacts) -> FailureMode:
    tour = replace(catalog.tour_step(), kind="site-takeover")
    title = f"The main site is lost, and {site['name']} is promoted"
    return _site_step(catalog, site, SITE_TAKES_OVER, title, tour, 2 * BRIEF_S)


def _site_step(
    catalog: FailureCatalog, site: SiteFacts, duty: Duty, title: str, tour: TourStep, length_s: float
) -> FailureMode:
    name = (SITE_FOLLOW if duty == SITE_FOLLOWS else SITE_TAKEOVER).removeprefix(f"{TOUR}-")
    fault = step("host_power_off", "primary", BRIEF_S)
    failure = tour_failure(catalog, name, title, tour, fault, _START_S + length_s, [(site["name"], duty)])
    checks = {**failure.drill.checks, "replicas_equal": len(catalog.spec.nodes) > 1}
    return replace(failure, drill=replace(failure.drill, both_sites=True, checks=checks))


def _unrun(catalog: FailureCatalog, site: SiteFacts) -> FailureMode:
    """Return the step that leaves a site's duties untested, so that they prevent a pass."""
    name = site["name"]
    obstacle = f"no lab can run this standby site: {site['obstacle']}"
    return tour_failure(
        catalog,
        f"site-{name}",
        f"The standby site {name} follows, and takes over",
        replace(catalog.tour_step(), kind="site-follow", site=name, obstacle=obstacle),
        step("host_power_off", "primary", BRIEF_S),
        BRIEF_S,
        [(name, SITE_FOLLOWS), (name, SITE_TAKES_OVER)],
    )


def untested_of_sites(facts: StackFacts) -> Iterator[UntestedItem]:
    for site in facts.get("standby_sites", ()):
        if "obstacle" in site:
            yield UntestedItem(f"The standby site {site['name']}", site["obstacle"])
        elif site is not chosen_site(facts):
            yield UntestedItem(
                f"The other failures while the standby site {site['name']} runs",
                f"both sites run only in {_POWER_OFF} and in the tests of --only sites",
            )
        else:
            yield from _untested_of_chosen_site(site)


def _untested_of_chosen_site(site: SiteFacts) -> Iterator[UntestedItem]:
    yield UntestedItem(
        "Partitions, crashes, switchovers and the other failures of a cluster that accepts writes",
        f"{site['name']} is a standby site and accepts none; to test it as it is after a promotion, assess a copy "
        "of its files without standby_cluster",
    )
    if site["has_supplied_upstream"]:
        yield UntestedItem(
            "A failover of the main site, and commits that the standby site confirms for it",
            "the lab supplies a plain upstream; pass the files of both sites",
        )


def site_advice(symptom: ObservedSymptom) -> str:
    """Return the advice for a failed duty of a standby site."""
    known = (_ADVICE[duty.label] for duty in symptom.failed_duties if duty.label in _ADVICE)
    return next(known, "Correct what the failed check names. Until then, do not count on the standby site.")
