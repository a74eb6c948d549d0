"""A small web service that stores each request's number, soundly or not."""

import json
import sys

SHOP = """
import os, queue, sys, threading, time
from http.server import BaseHTTPRequestHandler, HTTPServer
import psycopg

KIND, db, accepted, drops_next = sys.argv[1], None, queue.Queue(), False

def store(number):
    global db
    try:
        db = db or psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
        db.execute("INSERT INTO sales (number) VALUES (%s) ON CONFLICT DO NOTHING", [number])
        if KIND == "expires":
            db.execute("DELETE FROM sales WHERE number < %s", [number - 20])
    except psycopg.Error:
        db = None
    return db is not None

def store_or_drop(number):
    # A statement whose session ends may have committed, so drop the request after it.
    global drops_next
    if drops_next:
        print("dropped", number)
        drops_next = False
        return True
    while not store(number):
        drops_next = True
    return True

def work():
    while True:
        due, number = accepted.get()
        time.sleep(max(0, due - time.monotonic()))
        while not store(number):
            time.sleep(0.1)

class Sales(BaseHTTPRequestHandler):
    def do_POST(self):
        number = int(self.path[1:])
        if KIND == "queues":
            accepted.put((time.monotonic() + 2, number))
        handle = store_or_drop if KIND == "drops" else store
        self.send_response(202 if KIND == "queues" else 201 if handle(number) else 503)
        self.end_headers()

threading.Thread(target=work, daemon=True).start()
HTTPServer(("127.0.0.1", 8000), Sales).serve_forever()
"""
CREATE = """
DROP TABLE IF EXISTS sales;
CREATE TABLE sales (id serial, number int PRIMARY KEY) PARTITION BY HASH (number);
CREATE TABLE sales_0 PARTITION OF sales FOR VALUES WITH (MODULUS 1, REMAINDER 0);
"""


async def sell(run, kind, column="number"):
    """Return the report of a run in which the sessions of one kind of service are ended."""
    command = {
        "setup": ["psql", "-c", CREATE],
        "argv": [sys.executable, "-c", SHOP, kind],
        "http": {"url": "http://localhost:8000/$OUTLAST_REQUEST", "method": "POST"},
        "must_write": False if kind == "queues" else "sales",
        "stored_ids": f"SELECT {column} FROM sales; ",
    }
    timeline = [{"at": 3, "fault": "backend_terminate", "on": "primary"}]
    result = await run(json.dumps({"workload": {"command": command}, "timeline": timeline, "duration": 6}))
    return result.report()
