"""Compares each host's /etc/hosts with the addresses that the hosts have."""

from __future__ import annotations

import re
from collections.abc import Iterator

from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.host_names import misplaced_entries
from outlast._internal.review.rule import TAKES_OVER, Problem, ReviewRule, RuleExample


@ReviewRule(
    name="hosts-file-address",
    title="A host's /etc/hosts has a wrong address for another host",
    severity="warning",
    summary="/etc/hosts gives {node} the address {value}, but it has {address}",
    consequence="This host cannot reach {node} by name, which may show only once that is the primary.",
    correction="Correct the address, or remove the line if DNS has the name.",
    usual_words={"node": "the other host"},
    source="hosts(5) and nsswitch.conf(5)",
    example=RuleExample(
        cluster="by host", files="db1/etc/hosts", bad="192.0.2.23 db3", good="192.0.2.13 db3"
    ),
    duty=TAKES_OVER,
)
def check_hosts_files(deployment: Deployment) -> Iterator[Problem]:
    stack = deployment.stack
    addresses = {
        name.lower(): stack.address_of(name) for name in (*stack.names, *(host.name for host in stack.hosts))
    }
    for host in stack.hosts if stack.is_by_host else ():
        for entry in misplaced_entries(stack, host):
            if entry.at.file and entry.is_on_known_network(stack):
                address = addresses[entry.name]
                fix = entry.at.substitute(re.escape(entry.at.text), address)
                yield Problem(entry.at, {"node": entry.name, "address": address}, fix=fix)
