"""A scheduled job stays marked as running, so totals stop while usage still arrives."""

import logging
import os
import random
import sys
import threading
import time
import uuid

import psycopg

FIXED = "fixed" in sys.argv[1:]
SCHEMA = """
CREATE TABLE IF NOT EXISTS billing_usage (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now());
CREATE TABLE IF NOT EXISTS billing_usage_totals (created timestamptz, total bigint);
"""
INSERT = "INSERT INTO billing_usage (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("billing_usage")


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


running = threading.Event()


def total_usage(db):
    try:
        db.once("INSERT INTO billing_usage_totals SELECT now(), count(*) FROM billing_usage")
        running.clear()
    except psycopg.Error as error:
        log.error("job failed: %s", error)
        if FIXED:  # Bug: only success clears the overlap guard.
            running.clear()


def schedule():
    db = Database()
    while True:
        if not running.is_set():
            running.set()
            spawn(total_usage, db)
        time.sleep(3)


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(produce, 0.1)
    schedule()
