"""A web service's responses are compared with its rows, and its .env file stays secret, on a real cluster."""

import json
from pathlib import Path

import pytest
from sales_service import sell

from outlast._internal.results.report.summary import summarize

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


async def test_one_success_without_its_row_is_a_lost_write(run):
    report = await sell(run, "drops")
    output = Path(report.program.output).read_text().splitlines()
    (number,) = [line.split()[1] for line in output if line.startswith("dropped")]
    assert summarize(report).headline == f"Your program lost 1 acknowledged ID: {number}."
    assert (report.verdict, report.acked_lost) == ("fail", 1)
    # Other tests leave tables in the shared lab, and those have notes of their own.
    assert [note for note in report.program.unchecked if "responses" in note] == []


async def test_a_large_env_file_arrives_and_its_withheld_password_is_stored_nowhere(run, tmp_path):
    filler = "".join(f"SETTING_{number}=value\n" for number in range(10_000))
    (tmp_path / ".env").write_text(f"{filler}PGPASSWORD=swordfish\nSHOP='Ann\\'s shop'\n")
    script = 'echo "$SHOP $SETTING_9999"; echo "error: $(sed -n s/^PGPASSWORD=//p .env) was refused"; exit 3'
    command = {"directory": str(tmp_path), "env_file": ".env", "argv": ["sh", "-c", script]}
    result = await run(json.dumps({"workload": {"command": command}, "duration": 1}))
    assert "Ann's shop value\nerror: REDACTED was refused" in (result.folder / "output.log").read_text()
    assert "swordfish" not in repr(result.history.ops.error_names) + repr(result.report())
    stored = [path for path in result.folder.rglob("*") if path.is_file()]
    assert [path for path in stored if b"swordfish" in path.read_bytes()] == []
