"""One dead connection stays in the pool of five, so a fifth of orders fail forever."""

import contextlib
import json
import logging
import os
import queue
import random
import sys
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg

FIXED = "fixed" in sys.argv[1:]
SCHEMA = """
CREATE TABLE IF NOT EXISTS checkout_orders (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now());
"""
INSERT = "INSERT INTO checkout_orders (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("checkout_orders")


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


connections = queue.Queue()
SIZE = 5
slots = [None] * SIZE
stale = set(range(SIZE))
reported = set()


def invalidate(failed):
    """One lost connection makes its siblings suspect too."""
    if FIXED:
        stale.update(range(SIZE))
    elif slots[failed] not in reported:
        reported.update(slots)
        # Bug: this assumes that the caller replaces the connection that failed.
        stale.update(set(range(SIZE)) - {failed})


def route(path):
    try:
        slot = connections.get(timeout=1)
    except queue.Empty:
        return 503, {"error": "busy"}
    try:
        if slot in stale:
            if slots[slot] is not None:
                slots[slot].close()
            slots[slot] = connect()
            stale.discard(slot)
        order = uuid.uuid4()
        try:
            slots[slot].execute(INSERT, [order])
        except psycopg.Error:
            invalidate(slot)
            raise
        return 201, {"order": order}
    finally:
        connections.put(slot)


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            status, result = route(self.path)
        except psycopg.Error as error:
            log.error("%s failed: %s", self.path, error)
            status, result = 503, {"error": "database unavailable"}
        body = json.dumps(result, default=str).encode()
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_POST = respond

    def log_message(self, *args):
        pass


if __name__ == "__main__":
    setup = Database()
    setup.retry(SCHEMA)
    setup.close()
    for number in range(SIZE):
        connections.put(number)
    ThreadingHTTPServer(("127.0.0.1", 18731), Handler).serve_forever()
