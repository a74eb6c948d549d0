"""Three nodes compete for a lease, and each leader steps down after a random term."""

import logging
import os
import random
import threading
import time
import uuid

import psycopg

SCHEMA = """
CREATE TABLE IF NOT EXISTS election_ticks (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now(), node text);
CREATE TABLE IF NOT EXISTS election_lease AS SELECT ''::text AS holder, now() AS expires;
"""
INSERT = "INSERT INTO election_ticks (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("election_ticks")


def connect(autocommit=True):
    return psycopg.connect(
        os.environ.get("DATABASE_URL", ""),
        autocommit=autocommit,
        connect_timeout=3,
        tcp_user_timeout=5000,
        keepalives=1,
        keepalives_idle=2,
        keepalives_interval=1,
        keepalives_count=3,
        target_session_attrs="read-write",
    )


class Database:
    """One thread's connection. Any error discards it; the next use opens another."""

    conn = None

    def open(self):
        return connect()

    def close(self):
        if self.conn is not None:
            self.conn.close()
            self.conn = None

    def once(self, sql, args=None):
        try:
            if self.conn is None:
                self.conn = self.open()
            cursor = self.conn.execute(sql, args)
            return cursor.fetchall() if cursor.description else []
        except psycopg.Error:
            self.close()
            raise

    def retry(self, sql, args=None):
        """Run a statement that is safe to repeat, waiting out any outage."""
        while True:
            try:
                return self.once(sql, args)
            except (psycopg.OperationalError, psycopg.errors.ReadOnlySqlTransaction) as error:
                log.warning("database unavailable: %s", error)
                time.sleep(random.uniform(0.5, 1.5))


def spawn(target, *args):
    thread = threading.Thread(target=target, args=args, daemon=True)
    thread.start()
    return thread


TICK = """
WITH lease AS (
    UPDATE election_lease SET holder = %(node)s, expires = now() + interval '4 seconds'
    WHERE holder = %(node)s OR expires < now() RETURNING holder)
INSERT INTO election_ticks (id, node) SELECT %(id)s, holder FROM lease
ON CONFLICT (id) DO UPDATE SET node = excluded.node RETURNING id
"""


def node(name):
    db = Database()
    while True:
        term = random.randint(15, 45)
        while term:
            if db.retry(TICK, {"node": name, "id": uuid.uuid4()}):
                log.info("%s leads, %d ticks left", name, term)
                term -= 1
            time.sleep(random.uniform(0.5, 1))
        log.warning("%s is stepping down", name)
        db.close()
        time.sleep(8)


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(node, "amber")
    spawn(node, "birch")
    node("cedar")
