"""Checkers that work for any workload, because they need only the times and outcomes of its operations."""

from __future__ import annotations

from outlast.checkers.availability.outage import Outage
from outlast.checkers.availability.requests import REQUESTS, Access, OnRequests, Requests
from outlast.checkers.base import Checker
from outlast.checkers.durability.drivers import EachSetup
from outlast.checkers.durability.split_brain import SplitBrain
from outlast.plugins.postgres.workloads.drivers.workload import named_setups
from outlast.run.terms import Terms
from outlast.workloads import WORKLOADS, traits
from outlast.workloads.base import OwnProgram, ProgramKit


def on_requests(terms: Terms, checker: Checker, access: Access, *, add_up: bool = False) -> Checker:
    """Return a checker for the workload REQUESTS, applied to the reads, writes or both of the terms' workload.

    add_up: whether its values are summed over the programs of a kit.
    """
    if isinstance(WORKLOADS[terms.workload], ProgramKit):
        return EachSetup(checker, setups_named(terms), add_up)
    return OnRequests(checker, Requests(_functions(terms), access, read_back=not terms.deletes_rows))


def setups_named(terms: Terms) -> tuple[str, ...]:
    """Return the driver set-ups that the terms' workload asks for by their full name."""
    return named_setups(terms.drill.workload[terms.workload].params)


def outage(terms: Terms) -> Checker:
    """Return the checker of ``outage_s``: on the workload's writes, or on its reads if it only reads."""
    workload = WORKLOADS[terms.workload]
    if "lost_writes" in workload.checkers:
        return Outage(terms.workload, terms.outage_s())
    checker = Outage(REQUESTS, terms.outage_s(), always_asking=isinstance(workload, OwnProgram))
    return on_requests(terms, checker, Access.WRITES if traits.has_writes(workload) else Access.READS)


def split_brain(terms: Terms) -> Checker:
    """Return the checker of ``two_writers_s``."""
    limit = terms.number("two_writers_s")
    if "lost_writes" in WORKLOADS[terms.workload].checkers:
        return SplitBrain(terms.workload, limit)
    return OnRequests(
        SplitBrain(REQUESTS, limit), Requests(_functions(terms), Access.WRITES, need_timeline=True)
    )


def _functions(terms: Terms) -> tuple[str, ...]:
    """Return the functions of the terms' workload; none, which means all, when it is the drill's only one."""
    return traits.functions(WORKLOADS[terms.workload]) if len(terms.drill.workload) > 1 else ()
