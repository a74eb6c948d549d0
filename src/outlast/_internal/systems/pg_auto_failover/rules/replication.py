"""Compares the primary's synchronous standbys with the monitor's. A new lab always has the monitor's."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample


@ReviewRule(
    name="standby-names-overridden",
    title="The primary does not wait for the standbys that the monitor relies on",
    severity="error",
    summary="The primary's synchronous_standby_names is '{names}', which is not the monitor's value",
    consequence="The monitor can promote a standby that lacks committed writes, or a failed one can block commits.",
    correction="On the primary, use ALTER SYSTEM to set the value that "
    "'pg_autoctl show standby-names --pgdata {pgdata}' prints.",
    usual_words={"pgdata": "PGDATA"},
    cost="Commits wait for those standbys, so first check that they are streaming.",
    source="pg_auto_failover's fsm_transition.c, fsm_apply_settings",
    example=RuleExample(
        cluster="pg_auto_failover",
        files="db1/**/postgresql.auto.conf",
        bad="synchronous_standby_names = ''",
        good="synchronous_standby_names = 'ANY 1 (pgautofailover_standby_2, pgautofailover_standby_3)'",
    ),
)
def check_standby_names(deployment: Deployment) -> Iterator[Problem]:
    """Report a value that was changed by hand."""
    formation, keepers = deployment.formation, deployment.keepers
    if keepers and formation.stated and (at := formation.overridden_standby_names(keepers)) is not None:
        yield Problem(at, {"names": at.text, "pgdata": formation.primary_among(keepers).pgdata})
