"""Places orders through SQLAlchemy on psycopg. The hosts come from PGHOST."""

from clients import BEHIND_POOLER, HARDENED, SQL, serve
from sqlalchemy import create_engine, text

common = {"connect_args": {"prepare_threshold": None} if BEHIND_POOLER else {}}

if HARDENED:
    # begin hardened settings
    engine = create_engine(
        "postgresql+psycopg://?target_session_attrs=read-write&connect_timeout=2"
        "&tcp_user_timeout=4000&keepalives_idle=1&keepalives_interval=1",
        pool_pre_ping=True,
        pool_timeout=2,
        **common,
    )
    # end of settings
else:
    # begin documented settings
    engine = create_engine(
        "postgresql+psycopg://?target_session_attrs=read-write",
        pool_pre_ping=True,
        **common,
    )
    # end of settings


def place(order: int) -> None:
    """Insert both items of an order in one transaction."""
    with engine.begin() as db:
        for item in (1, 2):
            db.execute(text(SQL.format(":id", ":item")), {"id": order, "item": item})


serve(place)
