"""The append workload as an ordinary program. When it is stopped, it prints its acknowledged writes.

Usage: append_program.py CLIENTS RATE
"""

import os
import signal
import sys
import tempfile
from pathlib import Path

import psycopg

from outlast._internal.drill.workloads import WORKLOADS, WorkerConfig
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import read_ops

append, url, folder = WORKLOADS["append"], os.environ["DATABASE_URL"], tempfile.mkdtemp()
with psycopg.connect(url, autocommit=True) as db:
    for statement in append.setup:
        db.execute(statement)
settings = psycopg.conninfo.conninfo_to_dict(url, application_name="append", port=os.environ["PGPORT"])
dsn = psycopg.conninfo.make_conninfo(**settings | {"password": None})
clients, rate, is_pooled = int(sys.argv[1]), float(sys.argv[2]), "OUTLAST_POOLER" in os.environ
worker = append.worker(
    WorkerConfig("append", folder, dsn, clients, rate_per_s=rate, prepared=not is_pooled, drain_s=1)
)
signal.signal(signal.SIGTERM, lambda *_: worker.stop())
worker.run()
ops = read_ops(Path(folder))
print("".join(f"acknowledged {value}\n" for value in ops.value[ops.outcome_is(Outcome.OK)].tolist()))
