"""The set workload's reads are balanced as an application's would be, so they show a standby that lags."""

import pytest
from program import outlast
from skips import needs
from sound_files import write

pytestmark = [pytest.mark.lab, pytest.mark.slow]

FILES = {
    "pgpool.conf": """\
backend_clustering_mode = 'streaming_replication'
listen_addresses = '*'
backend_hostname0 = 'oak'
backend_port0 = 5432
backend_weight0 = 1
backend_hostname1 = 'elm'
backend_port1 = 5432
backend_weight1 = 1
enable_pool_hba = on
load_balance_mode = on
statement_level_load_balance = on
sr_check_user = 'watcher'
sr_check_password = 'example'
""",
}
DRILL = """
workload: {set: {clients: 4, rate: 60/s}}
timeline: [{at: 1s, fault: net_partition, on: elm, heal: 16s, params: {kind: replication-only}}]
duration: 18s
checks: {stale_read_s: 1s}
"""


@needs("ip", "pgpool")
def test_pgpool_serves_stale_reads_from_a_standby_that_is_cut_off(tmp_path):
    (tmp_path / "drill.yaml").write_text(DRILL)
    files = write(tmp_path / "files", FILES)
    report = outlast("drill", str(tmp_path / "drill.yaml"), "--system", files, "--json", timeout_s=280).json
    check = next(check for check in report["checks"] if check["name"] == "stale_reads")
    assert (check["verdict"], check["evidence"][0]["details"]["node"]) == ("fail", "elm")
