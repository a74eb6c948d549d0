"""Advice for a user's program that failed in a drill: for each cause, the driver and pool settings that fix it.

tests/nightly/assess/test_advice.py pastes each piece of code below into a failing program, which must then pass.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from textwrap import indent
from typing import Final

DEAD_HOST: Final = "program-waits-for-dead-host"
READ_ONLY: Final = "program-stays-on-read-only"
OLD_ADDRESS: Final = "old-address"
"""The advice for a program whose new connections go to the wrong host. Several causes share it."""
NEVER_RECONNECTED: Final = "program-never-reconnected"
EXITED: Final = "program-exited"


@dataclass(frozen=True, slots=True)
class DriverSetting:
    """A piece of code to paste into the user's program, with an instruction that says where to paste it."""

    instruction: str
    code: str


GENERAL: Final = {
    DEAD_HOST: (
        "A dead host closes no connections. Limit the time to connect and to wait for an answer, "
        "and discard a connection that times out."
    ),
    READ_ONLY: (
        "Accept only connections to a server that can write, and discard a connection after SQLSTATE 25006. "
        "A health check such as SELECT 1 also succeeds on a standby."
    ),
    OLD_ADDRESS: (
        "Your program does reconnect, but each new connection must find the primary again. Connect by name, and do not "
        "keep an IP address from start-up or in a DNS cache. With a single address, target_session_attrs cannot help. "
        "With a list of hosts, name every node, and accept only a server that can write."
    ),
    NEVER_RECONNECTED: (
        "After a connection error, discard the connection and open a new one, until that succeeds. "
        "If a worker gives up, end its process, so that a supervisor restarts it."
    ),
    EXITED: (
        "Catch connection errors and reconnect. If a supervisor restarts the program in production, "
        "set workload.command.restart to true."
    ),
    "program-lost-listen": (
        "LISTEN ends with its session. When the connection closes, reconnect and run LISTEN again. A dead host "
        "closes no connections, so also use TCP keepalives, or send a query with a timeout every few seconds. "
        "Then read the current state from the tables, because notifications are not kept for an absent listener."
    ),
    "program-lost-lock": (
        "An advisory lock ends with its session, and a new primary does not have it. Do the protected work on "
        "the connection that holds the lock, and take the lock again after each reconnect."
    ),
    "program-repeats-error": (
        "Prepared statements, temporary tables and SET end with their session, so create them again on each new "
        "connection. A logical replication slot exists only on its own server, unless the cluster copies it to the "
        "standbys: see failover slots in PostgreSQL 17, or Patroni's permanent slots."
    ),
    "program-retried-commit": (
        "If the connection breaks during COMMIT, the transaction may have been committed. "
        "Give each operation a unique key, and retry with INSERT ... ON CONFLICT ... DO UPDATE."
    ),
    "program-pool-exhausted": (
        "The wait for a connection already times out, but the pool does not replace the connections that it lost. "
        "Make sure that each one is closed or given back when its query fails or gets no answer, even if that query is "
        "the BEGIN of a library's transaction helper. The pool must also never stop trying to reconnect. If a library "
        "does either for you, look for a newer release."
    ),
    "program-never-commits": (
        "Open each new connection with the same settings as the first, such as autocommit, and end every transaction."
    ),
    "program-unlike-control": (
        "Look for what the error left behind: a thread that ended or was started twice, a connection that was not "
        "replaced, a session setting that was not repeated, a fallback or a backoff that is never reset, or a backlog "
        "whose jobs are queued again and again."
    ),
    "program-slow-to-recover": (
        "Look for a long pause between attempts to reconnect, a long timeout, or a cached DNS answer, "
        "and limit each to a few seconds."
    ),
}

_LIBPQ_TIMEOUTS: Final = "connect_timeout=2, tcp_user_timeout=4000, keepalives_idle=1, keepalives_interval=1"
_READ_WRITE: Final = 'target_session_attrs="read-write"'
_PSYCOPG: Final = "pass these arguments to connect(), or put them in the pool's kwargs"
_MERGE: Final = "merged with any other connect_args"
_DJANGO: Final = "add this to settings.py, after DATABASES"
_DJANGO_OPTIONS: Final = 'DATABASES["default"].setdefault("OPTIONS", {{}}).update(\n    {}\n)'
_JDBC_URL: Final = "add this to the parameters of the JDBC URL"
_NODE_POOL: Final = (
    "add this to the options of its new Pool() (Knex and Sequelize have other pools, which lack them)"
)

# asyncpg has no setting for TCP timeouts. Its command_timeout is not enough: the next call on the connection
# waits until the dead host has confirmed the cancellation.
_ASYNCPG_SOCKET: Final = """\
import socket

async def set_tcp_timeouts(connection):
    tcp = connection._transport.get_extra_info("socket")
    tcp.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
    tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
    tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 4000)"""
_ASYNCPG_TIMEOUTS: Final = DriverSetting(
    "asyncpg has no TCP timeouts and rejects libpq's, so define this function (for Linux)", _ASYNCPG_SOCKET
)
_ASYNCPG_HOSTS: Final = "(the timeout covers a whole list of hosts, so try one host at a time)"
_SQLALCHEMY_LISTENER: Final = """\
from sqlalchemy import event

@event.listens_for(engine.sync_engine, "connect")
def on_connect(connection, record):
    connection.run_async(set_tcp_timeouts)"""
_NODE_VERIFY: Final = """\
verify: (client, done) => client.query("SHOW transaction_read_only").then(
  ({ rows }) => done(rows[0].transaction_read_only === "on" ? new Error("read-only server") : undefined),
  done,
),"""
_JDBC_TIMEOUTS: Final = DriverSetting(
    f"{_JDBC_URL}, with a socketTimeout above your slowest query", "connectTimeout=2&socketTimeout=4"
)
_JDBC_PRIMARY: Final = DriverSetting(_JDBC_URL, "targetServerType=primary")
_JVM_DNS: Final = DriverSetting(
    "make this the first line of main(), or the JVM keeps the old primary's address for 30 s",
    'java.security.Security.setProperty("networkaddress.cache.ttl", "1");',
)

SETTINGS: Final[dict[str, dict[str, tuple[DriverSetting, ...]]]] = {
    DEAD_HOST: {
        "psycopg": (DriverSetting(_PSYCOPG, _LIBPQ_TIMEOUTS),),
        "asyncpg": (
            _ASYNCPG_TIMEOUTS,
            DriverSetting(
                f"pass these arguments to create_pool() {_ASYNCPG_HOSTS}", "timeout=2, init=set_tcp_timeouts"
            ),
        ),
        "SQLAlchemy with psycopg": (
            DriverSetting(f"pass this to create_engine(), {_MERGE}", f"connect_args=dict({_LIBPQ_TIMEOUTS})"),
        ),
        "SQLAlchemy with asyncpg": (
            _ASYNCPG_TIMEOUTS,
            DriverSetting(
                f"pass this to create_async_engine(), {_MERGE} {_ASYNCPG_HOSTS}",
                "connect_args=dict(timeout=2)",
            ),
            DriverSetting("call the function for each new connection", _SQLALCHEMY_LISTENER),
        ),
        "Django": (DriverSetting(_DJANGO, _DJANGO_OPTIONS.format(_LIBPQ_TIMEOUTS)),),
        "node-postgres": (
            DriverSetting(
                f"choose a query_timeout above your slowest query, and {_NODE_POOL}",
                "connectionTimeoutMillis: 2000, query_timeout: 4000,",
            ),
            DriverSetting(
                "after an error, destroy a client that came from pool.connect()", "client.release(true);"
            ),
        ),
        "pgjdbc": (_JDBC_TIMEOUTS, _JVM_DNS),
        "pgjdbc with HikariCP": (
            _JDBC_TIMEOUTS,
            _JVM_DNS,
            DriverSetting(
                "set these properties of the pool (in Spring Boot, under spring.datasource.hikari)",
                "connectionTimeout=2000\nvalidationTimeout=1000",
            ),
        ),
        "pgx": (
            DriverSetting(
                "limit the time to connect to each host, in the pool's configuration",
                "config.ConnConfig.DialFunc = (&net.Dialer{Timeout: time.Second}).DialContext",
            ),
            DriverSetting(
                "give each query or transaction a deadline above its longest duration",
                "ctx, cancel := context.WithTimeout(ctx, 4*time.Second)\ndefer cancel()",
            ),
        ),
    },
    READ_ONLY: {
        "psycopg": (DriverSetting("pass this to connect(), or put it in the pool's kwargs", _READ_WRITE),),
        "asyncpg": (DriverSetting("pass this to create_pool()", _READ_WRITE),),
        "SQLAlchemy with psycopg": (
            DriverSetting(f"pass this to create_engine(), {_MERGE}", f"connect_args=dict({_READ_WRITE})"),
        ),
        "SQLAlchemy with asyncpg": (
            DriverSetting(
                f"pass this to create_async_engine(), {_MERGE}", f"connect_args=dict({_READ_WRITE})"
            ),
        ),
        "Django": (DriverSetting(_DJANGO, _DJANGO_OPTIONS.format(_READ_WRITE)),),
        "node-postgres": (DriverSetting(f"it ignores target_session_attrs, so {_NODE_POOL}", _NODE_VERIFY),),
        "pgjdbc": (_JDBC_PRIMARY, _JVM_DNS),
        "pgjdbc with HikariCP": (_JDBC_PRIMARY, _JVM_DNS),
        "pgx": (
            DriverSetting(
                "add this to the parameters of the database URL", "target_session_attrs=read-write"
            ),
        ),
    },
    NEVER_RECONNECTED: {
        "Django": (
            DriverSetting(
                "broken connections are replaced only between requests, so in a worker or a scheduler, "
                "run this before each job and each poll, in the same thread",
                "from django.db import close_old_connections\nclose_old_connections()",
            ),
        ),
    },
    EXITED: {
        "node-postgres": (
            DriverSetting(
                "an error event without a listener ends the process, so listen on the pool and on its clients",
                'pool.on("error", console.error);\n'
                'pool.on("connect", (client) => client.on("error", console.error));',
            ),
        ),
    },
}


def advice(rule: str, drivers: Collection[str]) -> str:
    """Return the fix for a cause: general advice, then the settings of each driver, with code on indented lines.

    Args:
        rule: A key of GENERAL.
        drivers: The drivers and pools that were found in the program's processes.
    """
    lines = [GENERAL[rule]]
    stacks = _stacks(drivers)
    if rule == OLD_ADDRESS and "pgjdbc" in drivers:
        lines += [f"For pgjdbc: {_JVM_DNS.instruction}:", indent(_JVM_DNS.code, "    ")]
    if not stacks and rule in SETTINGS:
        lines.append(
            "Outlast did not recognise your driver, so it cannot name the settings. See docs/guides/driver-settings.md."
        )
    for stack in stacks:
        for index, setting in enumerate(SETTINGS.get(rule, {}).get(stack, ())):
            lines.append(f"{'Then' if index else f'For {stack}:'} {setting.instruction}:")
            lines.append(indent(setting.code, "    "))
    return "\n".join(lines)


def _stacks(drivers: Collection[str]) -> list[str]:
    """Return the names under which ``SETTINGS`` lists these drivers, such as "SQLAlchemy with asyncpg".

    A name includes the ORM or pool, because that determines how the driver's settings are written.
    """
    stacks = ["Django"] if "django" in drivers else []
    for driver in ("psycopg", "asyncpg"):
        if driver in drivers and "sqlalchemy" in drivers:
            stacks.append(f"SQLAlchemy with {driver}")
        elif driver in drivers and not (driver == "psycopg" and "django" in drivers):
            stacks.append(driver)
    if "pgjdbc" in drivers:
        stacks.append("pgjdbc with HikariCP" if "hikaricp" in drivers else "pgjdbc")
    return stacks + [driver for driver in ("node-postgres", "pgx") if driver in drivers]
