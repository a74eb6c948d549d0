"""If the clients' packets for a virtual address go to the wrong host, the proxy on its holder is not to blame."""

import json

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
ADDRESS = "192.0.2.100"
# This host draws the packets to itself and drops them. A former holder does that only until the cache expires.
MISLEAD = f"""
set -e
nft add table ip stale
nft add chain ip stale input '{{ type filter hook input priority 0; }}'
nft add rule ip stale input ip daddr {ADDRESS} drop
ip address add {ADDRESS}/32 dev lo
arping -U -c 3 -I ens192 {ADDRESS}
"""


@needs("ip", "nft", "arping", "haproxy", "keepalived", "pgbouncer")
def test_the_probes_tell_a_stale_address_from_a_broken_proxy(tmp_path):
    step = {"at": 2, "action": "command", "on": "db3", "params": {"user": "root", "run": MISLEAD}}
    drill = {
        "workload": {"append": {"clients": 2, "rate": 5}},
        "timeline": [step],
        "duration": 10,
        "checks": {"outage_s": 5},
    }
    (tmp_path / "mislead.json").write_text(json.dumps(drill))
    site = CHECKOUT / "examples/patroni-keepalived"

    done = outlast("drill", str(tmp_path / "mislead.json"), "--system", str(site), "--json", timeout_s=400)

    outage = next(check for check in done.json["checks"] if check["name"] == "outage")
    assert outage["verdict"] == "fail", outage
    assert f"held {ADDRESS}, but the clients' ARP cache led to another host" in json.dumps(outage)
