"""The review rule about unattended package upgrades that restart the cluster's services."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.base.wording import joined
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.upgrades import AutomaticUpgrades
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_DAILY: Final = ("db1/etc/apt/apt.conf.d/20auto-upgrades", "", 'APT::Periodic::Unattended-Upgrade "1";')


@ReviewRule(
    name="upgrades-restart-services",
    title="Automatic upgrades restart the cluster's services",
    severity="warning",
    summary="Unattended upgrades are on, and needrestart then restarts {units}",
    consequence="An update of any library that they use drops clients or causes a failover, at a time that you did "
    "not choose. Several hosts can do that together.",
    correction="Set $nrconf{{restart}} = 'l'; in a file in /etc/needrestart/conf.d, or exclude these units in "
    "override_rc.",
    cost="They keep the old library, with its security holes, until you restart them.",
    source='Ubuntu\'s announcement "needrestart changes in Ubuntu 24.04"; autobase#1440',
    example=RuleExample(
        cluster="by host",
        files="db1/etc/needrestart/needrestart.conf",
        bad="$nrconf{restart} = 'a';",
        good="$nrconf{restart} = 'l';",
        given=[_DAILY],
    ),
)
def check_restarts(deployment: Deployment) -> Iterator[Problem]:
    """Report the cluster's services that unattended upgrades restart. Restarting Patroni restarts PostgreSQL too."""
    services = [service for service in deployment.services if service.program and service.argv]
    for host in deployment.stack.hosts:
        upgrades = AutomaticUpgrades(host)
        units = sorted(service.unit.name for service in services if service.host is host)
        if upgrades.schedule and (restarted := list(filter(upgrades.restarts, units))):
            yield Problem(upgrades.schedule, {"units": joined(restarted)})
