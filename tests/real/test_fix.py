"""The steps that an assessment prints fix the real cluster."""

import json
import os
import re
from dataclasses import replace
from importlib.metadata import version
from pathlib import Path

import pytest
from judge.cluster import FIRST, STANDBYS
from judge.failures import FAILURES
from judge.figures import RESULTS
from judge.layouts import new_production
from judge.runbook import follow, offer_bundled_patroni
from judge.trial import run_trial

RTO_S = 45
TOLERANCE_S = 5
COMMAND = re.compile(r"On ([\w.-]+(?:, [\w.-]+)*), run as root: (.+)", re.DOTALL)

pytestmark = [pytest.mark.xdist_group("fix"), pytest.mark.timeout(6300)]


@pytest.fixture
def production(tmp_path):
    """A site of its own, because the steps change it."""
    with new_production("debian", tmp_path) as production:
        yield production


def confirm_shared_archive(copy):
    """The hosts share their archive through a bind mount, which `collect` cannot tell from a local directory."""
    for host in (FIRST, *STANDBYS):
        listed = copy / host / "etc/outlast/shared"
        listed.parent.mkdir(parents=True, exist_ok=True)
        listed.write_text("/var/lib/pgbackrest\n")


def assessment_of(production):
    if saved := os.environ.get("REAL_ASSESSMENT"):
        return json.loads(Path(saved).read_text())
    confirm_shared_archive(production.copy)
    arguments = ("assess", production.copy.name, "--rto", f"{RTO_S}s", "--budget", "70m")
    assessment = production.outlast.run(*arguments, timeout_s=4500).json
    RESULTS.mkdir(parents=True, exist_ok=True)
    (RESULTS / "assessment.json").write_text(json.dumps(assessment, indent=2))
    return assessment


def failures_with(fix):
    """Return the real failure for each test of the assessment. A watchdog resets a host whose Patroni is killed."""
    killed = FAILURES["debian"]["kill-manager"]
    if any("watchdog" in name for name in fix["settings"]):
        killed = replace(killed, steps=(replace(killed.steps[0], resets_host=True),))
    return {"primary-power-off": FAILURES["debian"]["power-off"], "manager-kill": killed}


def commands_in(steps):
    commands = [(found[1].split(", "), found[2]) for step in steps if (found := COMMAND.search(step))]
    assert commands, f"no step has a command: {steps}"
    return commands


def test_after_the_printed_steps_and_a_reboot_the_cluster_fails_over_as_predicted(production, record):
    cluster, outlast = production.cluster, production.outlast
    assessment = assessment_of(production)
    fix = assessment.get("recommendation")
    assert fix and fix["verified"], assessment.get("summary") or assessment

    offer_bundled_patroni(cluster.site)
    follow(commands_in([step for change in fix["changes"] for step in change["steps"]]), cluster.site)
    assert {cluster.status(host)["patroni"]["version"] for host in (FIRST, *STANDBYS)} == {version("patroni")}
    for host in (*STANDBYS, FIRST):
        cluster.wait_until_healthy()
        cluster.site.reboot(host)
    cluster.restore()
    review = outlast.review(outlast.collect(cluster.site, "fixed"))

    predicted = {tested["name"]: tested["outage_s"] for tested in assessment["tested_with_fix"]}
    outcomes = {}
    for assessed_as, failure in failures_with(fix).items():
        cluster.restore()
        real = outcomes[assessed_as] = run_trial(cluster, failure)
        record(
            "fix",
            failure=failure.name,
            real=real.verdict,
            real_outage_s=real.outage_s,
            predicted_outage_s=predicted[assessed_as],
            real_detail=real.detail,
        )
    for assessed_as, real in outcomes.items():
        assert real.verdict == "pass" and real.outage_s <= RTO_S, real
        assert real.outage_s == pytest.approx(predicted[assessed_as], abs=TOLERANCE_S), real
    assert review == (0, [])
