"""Restarted consumers all take the last shard, so two of three shards are never processed again."""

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
CREATE TABLE IF NOT EXISTS shard_events (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now(), done boolean DEFAULT false,
    shard int DEFAULT floor(random() * 3));
"""
INSERT = "INSERT INTO shard_events (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("shard_events")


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


def consume(shard):
    try:
        with connect() as conn:
            while True:
                conn.execute("UPDATE shard_events SET done = true WHERE shard = %s AND NOT done", [shard])
                time.sleep(random.uniform(0.4, 0.6))
    except psycopg.Error as error:
        log.warning("consumer stopped: %s", error)


def supervise():
    threads, restarts = [], []
    for shard in range(3):
        threads.append(spawn(consume, shard))
        if FIXED:
            restarts.append(lambda shard=shard: consume(shard))
        else:  # Bug: every closure sees the loop's last value.
            restarts.append(lambda: consume(shard))
    while True:
        time.sleep(1)
        for number, thread in enumerate(threads):
            if not thread.is_alive():
                threads[number] = spawn(restarts[number])


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    spawn(produce, 0.12)
    supervise()
