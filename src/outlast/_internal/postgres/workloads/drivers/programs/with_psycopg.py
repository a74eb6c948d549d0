"""Places orders through psycopg and its pool. The hosts come from PGHOST."""

from clients import BEHIND_POOLER, CLIENTS, HARDENED, SQL, serve
from psycopg_pool import ConnectionPool

common = {"min_size": CLIENTS, "open": True, "kwargs": {"prepare_threshold": None} if BEHIND_POOLER else {}}

if HARDENED:
    # begin hardened settings
    pool = ConnectionPool(
        "target_session_attrs=read-write connect_timeout=2"
        " tcp_user_timeout=4000 keepalives_idle=1 keepalives_interval=1",
        check=ConnectionPool.check_connection,
        timeout=2,
        reconnect_timeout=2,  # limits the reconnect backoff
        **common,
    )
    # end of settings
else:
    # begin documented settings
    pool = ConnectionPool(
        "target_session_attrs=read-write",
        check=ConnectionPool.check_connection,
        **common,
    )
    # end of settings


def place(order: int) -> None:
    """Insert both items of an order in one transaction."""
    with pool.connection() as db:
        for item in (1, 2):
            db.execute(SQL.format("%s", "%s"), (order, item))


serve(place)
