"""A web service shares a pool that grows and shrinks with waves of slow reports."""

import contextlib
import json
import logging
import os
import random
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg

SCHEMA = """
CREATE TABLE IF NOT EXISTS report_requests (
    id uuid PRIMARY KEY, created timestamptz DEFAULT now());
"""
INSERT = "INSERT INTO report_requests (id) VALUES (%s) ON CONFLICT DO NOTHING"

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("report_requests")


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


class Pool:
    """Grow on demand to six connections, and close those idle for eight seconds."""

    def __init__(self):
        self.idle = []
        self.lock = threading.Lock()
        self.slots = threading.Semaphore(6)

    def run(self, sql, args=None):
        if not self.slots.acquire(timeout=1):
            raise psycopg.OperationalError("pool is busy")
        try:
            with self.lock:
                while self.idle and time.monotonic() - self.idle[0][1] > 8:
                    self.idle.pop(0)[0].close()
                db = self.idle.pop()[0] if self.idle else Database()
            rows = db.once(sql, args)
            with self.lock:
                self.idle.append((db, time.monotonic()))
            return rows
        finally:
            self.slots.release()


pool = Pool()


def report():
    try:
        pool.run("SELECT count(*), pg_sleep(%s) FROM report_requests", [random.uniform(0.2, 1.2)])
    except psycopg.Error as error:
        log.warning("report skipped: %s", error)


def waves():
    while True:
        width = random.randint(1, 4)
        log.info("running reports, %d at a time", width)
        for _ in range(random.randint(2, 10)):
            for thread in [spawn(report) for _ in range(width)]:
                thread.join()
        time.sleep(random.uniform(5, 30))


def route(path):
    request = uuid.uuid4()
    pool.run(INSERT, [request])
    return 201, {"request": request}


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
    spawn(produce, 6)
    spawn(waves)
    ThreadingHTTPServer(("127.0.0.1", 18747), Handler).serve_forever()
