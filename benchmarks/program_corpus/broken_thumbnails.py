"""The listener reconnects without LISTEN, so new jobs pile up unprocessed."""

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
CREATE TABLE IF NOT EXISTS thumbnail_jobs (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now(), done boolean DEFAULT false);
"""
INSERT = "INSERT INTO thumbnail_jobs (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("thumbnail_jobs")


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


def listen():
    subscribed = False
    while True:
        try:
            with connect() as conn:
                if FIXED or not subscribed:  # Bug: the flag outlives the session.
                    conn.execute("LISTEN thumbnail_jobs")
                    subscribed = True
                log.info("listener connected")
                while True:
                    if list(conn.notifies(timeout=2, stop_after=1)):
                        conn.execute("UPDATE thumbnail_jobs SET done = true WHERE NOT done")
                    else:
                        conn.execute("SELECT 1")
        except psycopg.Error as error:
            log.warning("listener disconnected: %s", error)
            time.sleep(1)


def upload():
    db = Database()
    while True:
        db.retry(INSERT, [uuid.uuid4()])
        db.retry("NOTIFY thumbnail_jobs")
        time.sleep(0.3)


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(upload)
    listen()
