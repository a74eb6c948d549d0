"""A one-off backfill runs for about half a minute beside a small steady workload."""

import logging
import os
import random
import threading
import time
import uuid

import psycopg

SCHEMA = """
CREATE TABLE IF NOT EXISTS profile_logins (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now());
CREATE TABLE IF NOT EXISTS profile_legacy AS
    SELECT id, NULL::text AS slug FROM generate_series(1, 2800) id;
"""
INSERT = "INSERT INTO profile_logins (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("profile_logins")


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


def produce(pause):
    db = Database()
    while True:
        db.retry(INSERT, [uuid.uuid4()])
        time.sleep(pause)


def backfill():
    db = Database()
    while db.retry(
        "UPDATE profile_legacy SET slug = md5(id::text) WHERE id IN "
        "(SELECT id FROM profile_legacy WHERE slug IS NULL LIMIT 10) RETURNING id"
    ):
        time.sleep(random.uniform(0.05, 0.15))
    db.retry("CREATE INDEX IF NOT EXISTS profile_slug ON profile_legacy (slug)")
    db.close()
    log.info("backfill complete")


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(backfill)
    produce(1)
