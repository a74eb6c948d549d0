"""Small programs for the tests of the steady state. The argument chooses one."""

import contextlib
import random
import sys
import threading
import time

import psycopg

TIMEOUTS = {"connect_timeout": 2, "tcp_user_timeout": 3000, "keepalives_idle": 1, "keepalives_interval": 1}


def forever(work, pause=0.2):
    """Run ``work`` on a new connection, and reconnect after each error."""
    while True:
        with contextlib.suppress(psycopg.Error), psycopg.connect(autocommit=True, **TIMEOUTS) as db:
            work(db)
        time.sleep(pause)


def order(db):
    db.execute("INSERT INTO orders VALUES (1)")


def steady():
    forever(order)


def bursty():
    def burst(db):
        for _ in range(30):
            order(db)
            time.sleep(0.05)
        time.sleep(random.uniform(3, 6))

    forever(burst)


def shrinking():
    """A pool of six that closes what has been idle for three seconds, and grows only on demand."""
    spare = [psycopg.connect(autocommit=True, **TIMEOUTS) for _ in range(5)]
    threading.Timer(6, lambda: [db.close() for db in spare]).start()

    def work(db):
        for _ in range(random.randint(1, 15)):
            order(db)
            db.execute("SELECT count(*) FROM orders")
            time.sleep(0.2)

    forever(work)


def rare():
    while True:
        with contextlib.suppress(psycopg.Error), psycopg.connect(autocommit=True, **TIMEOUTS) as db:
            db.execute("INSERT INTO jobs VALUES (1)")
        time.sleep(15)


def listen(db):
    db.execute("LISTEN orders")
    for _ in db.notifies():
        pass


def listener():
    forever(listen)


def deaf():
    with contextlib.suppress(psycopg.Error):
        listen(psycopg.connect(autocommit=True))
    threading.Event().wait()


def lead(db):
    db.execute("SELECT pg_advisory_lock(7)")
    while True:
        db.execute("SELECT 1")
        time.sleep(0.5)


def leader():
    forever(lead)


def keep_ordering(db):
    while True:
        order(db)
        time.sleep(0.2)


def mortal():
    with contextlib.suppress(psycopg.Error), psycopg.connect(autocommit=True) as db:
        keep_ordering(db)


def quitter():
    """It gives up after an error, but does not exit."""
    mortal()
    threading.Event().wait()


def forgetful():
    """It reconnects, but prepares its statement only once."""
    db = psycopg.connect(autocommit=True)
    db.execute("PREPARE place AS INSERT INTO orders VALUES (2)")
    while True:
        with contextlib.suppress(psycopg.Error):
            db = psycopg.connect(autocommit=True) if db.closed else db
            db.execute("EXECUTE place")
        time.sleep(0.2)


def threads():
    """Of eight threads, only the first reconnects."""
    for _ in range(7):
        threading.Thread(target=mortal, daemon=True).start()
    forever(keep_ordering)


globals()[sys.argv[1]]()
