"""Lost prepared transactions are counted from the WAL, and the program's own log is the judge."""

import re
import sys
from pathlib import Path

import pytest
from program import outlast

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(600)]

COORDINATOR = """
import itertools, signal, time, psycopg
stopped, db = [], None
signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
for number in itertools.count():
    is_last = bool(stopped)
    try:
        db = db or psycopg.connect(autocommit=True, connect_timeout=2)
        db.execute(f"BEGIN; INSERT INTO orders VALUES ({number}); PREPARE TRANSACTION '{number}'")
        print("prepared", number)
        names = db.execute("SELECT gid FROM pg_prepared_xacts ORDER BY prepared").fetchall()
        for (name,) in names if is_last else names[:-8]:
            db.execute(f"COMMIT PREPARED '{name}'")
    except psycopg.OperationalError:
        db = None
    if is_last:
        print("stored", db.execute("SELECT count(*) FROM orders").fetchone()[0])
        break
    time.sleep(0.2)
"""


def test_a_transaction_is_lost_once_whichever_of_its_phases_were_discarded():
    settings = ["sync=off", "profile=fast", "postgresql.parameters.max_prepared_transactions=20"]
    done = outlast(
        *("drill", "primary-partition", "--json", *(f"--set={setting}" for setting in settings)),
        *("--setup", "psql -c 'CREATE TABLE orders (id int)'", "--", sys.executable, "-c", COORDINATOR),
        timeout_s=400,
    )
    assert done.json.get("program"), done.out + done.err
    found = done.json["program"]
    output = Path(found["output"]).read_text()
    stored = int(re.search(r"stored (\d+)", output)[1])
    missing = output.count("prepared ") - stored
    assert 8 < found["lost"] <= missing <= found["lost"] + found["uncertain"], (missing, found)
    assert found["committed"] - found["lost"] == stored
