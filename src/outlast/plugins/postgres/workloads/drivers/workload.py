"""Workload ``drivers``: every set-up of the kit places orders at once, so that all of them meet the same fault.

    workload: {drivers: {clients: 2, only: [pgx, pgjdbc-hardened], argv: [./my-program]}}

An order is two rows in one transaction. The table accepts duplicates, unless a program asks for its key to be enforced.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import TYPE_CHECKING, ClassVar

from outlast.errors import ConfigError, UnavailableError
from outlast.history.op import Outcome
from outlast.history.orders import DRIVERS, OWN
from outlast.plugins.postgres.workloads.drivers.kit import KIT, SETUPS
from outlast.workloads.base import Invocation, Options, refuse_tls

if TYPE_CHECKING:
    from outlast.checkers.base import Checker
    from outlast.checkers.definition import Terms
    from outlast.config.cluster import ClusterSpec


@dataclass(frozen=True, slots=True)
class DriversWorkload:
    """Runs the driver kit's programs in Java, Go, JavaScript, Python and C."""

    name: ClassVar[str] = DRIVERS
    tables: ClassVar[tuple[str, ...]] = ("outlast_orders",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_orders",
        "CREATE TABLE outlast_orders (id bigint NOT NULL, item int NOT NULL CHECK (item IN (1, 2)), keyed boolean)",
        "CREATE UNIQUE INDEX ON outlast_orders (id, item) WHERE keyed",
    )
    statement: ClassVar[str] = ""
    values_sql: ClassVar[str] = "SELECT id * 2 + item - 1 FROM outlast_orders ORDER BY 1"
    params: ClassVar[Mapping[str, int]] = {}
    checkers: ClassVar[tuple[str, ...]] = ("exactly_once", "reconnect")
    restarts: ClassVar[bool] = False
    start_timeout_s: ClassVar[float] = 90.0

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield nothing: the programs make their own orders."""
        yield from ()

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, int]) -> None:
        """Raise UnavailableError with TLS, and for an attached cluster, whose schema and limits it would ignore."""
        refuse_tls(self, spec)
        if spec.system == "attached":
            raise UnavailableError(
                "the driver kit does not run on attached clusters",
                hint="outlast import makes a local copy of the configuration; "
                "the workload command runs your own program",
            )

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return the user's own program, () if there is none. Raises ConfigError for any bad setting."""
        for key in given.keys() - {"only", "argv"}:
            raise ConfigError(
                "is not a setting of this workload",
                key=f"workload.drivers.{key}",
                hint="choose one of: clients, only, argv",
            )
        chosen_setups(given)
        return _strings(given, "argv")

    def lost_writes_checker(self, terms: Terms) -> Checker:
        """Return the checker of ``acked_lost``, which counts orders and not rows."""
        from outlast.checkers.durability.drivers import LostOrders  # here: workers do without it

        return LostOrders(terms.count("acked_lost"), named_setups(terms.params))

    def checker_on_requests(self, terms: Terms, checker: Checker, add_up: bool) -> Checker:
        """Return a checker that judges each set-up alone."""
        from outlast.checkers.durability.drivers import EachSetup

        return EachSetup(checker, named_setups(terms.params), add_up)

    def heard(self, line: str) -> Outcome | None:
        """Return None: only attempts that were announced with ``invoke`` count."""
        return None


def chosen_setups(given: Mapping[str, object]) -> tuple[str, ...]:
    """Return the names of the set-ups that a drill's settings ask for. Raises ConfigError."""
    drivers = tuple(driver.name for driver in KIT)
    only = _strings(given, "only") if "only" in given else drivers
    chosen = [name for name, (driver, _) in SETUPS.items() if name in only or driver.name in only]
    chosen += [OWN] if _strings(given, "argv") else []
    unknown = [name for name in only if name not in (*drivers, *SETUPS)]
    if unknown or not chosen:
        raise ConfigError(
            f"there is no driver {unknown[0]}" if unknown else "selects no driver",
            key="workload.drivers.only",
            hint=f"choose from: {', '.join(drivers)}; or a single set-up, such as pgx-hardened",
        )
    return tuple(chosen)


def named_setups(given: Mapping[str, object]) -> tuple[str, ...]:
    """Return the set-ups that a drill's ``only`` lists by their full name. Raises ConfigError."""
    return tuple(name for name in _strings(given, "only") if name in SETUPS)


def _strings(given: Mapping[str, object], key: str) -> tuple[str, ...]:
    value = given.get(key, ())
    if key == "only" and isinstance(value, str):
        value = value.split(",")
    if not isinstance(value, list | tuple) or not all(isinstance(word, str) for word in value):
        raise ConfigError(
            "must be a list of strings", key=f"workload.drivers.{key}", hint="write it as [a, b]"
        )
    return tuple(value)
