"""A listener handles random bursts of jobs and polls when notifications pause."""

import logging
import os
import random
import threading
import time
import uuid

import psycopg

SCHEMA = """
CREATE TABLE IF NOT EXISTS webhook_jobs (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now(), done boolean DEFAULT false);
"""
INSERT = "INSERT INTO webhook_jobs (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("webhook_jobs")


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


def receive():
    db = Database()
    while True:
        for _ in range(random.choice([1, 1, 2, 5, 20, 70])):
            db.retry(INSERT, [uuid.uuid4()])
            time.sleep(0.04)
        db.retry("NOTIFY webhook_jobs")
        time.sleep(random.uniform(0.5, 7))


def listen():
    while True:
        try:
            with connect() as conn:
                conn.execute("LISTEN webhook_jobs")
                while True:
                    for (job,) in conn.execute("SELECT id FROM webhook_jobs WHERE NOT done").fetchall():
                        if random.random() < 0.04:
                            log.error("delivery of %s timed out; will retry", job)
                            continue
                        conn.execute("UPDATE webhook_jobs SET done = true WHERE id = %s", [job])
                        time.sleep(0.04)
                    list(conn.notifies(timeout=4, stop_after=1))
        except psycopg.Error as error:
            log.warning("listener disconnected: %s", error)
            time.sleep(1)


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(receive)
    listen()
