"""A sound web service whose rows differ from its responses does not fail."""

import pytest
from sales_service import sell

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.mark.parametrize(
    ("kind", "column", "reasons"),
    [
        ("queues", "number", []),
        ("refuses", "id", ["stored_ids does not return the requests' numbers)"]),
        ("expires", "number", ["your program deletes such rows)"]),
    ],
)
async def test_a_sound_service_loses_nothing(run, kind, column, reasons):
    report = await sell(run, kind, column)
    assert (report.check("lost_writes").verdict, report.check("sql_checks").verdict) == ("pass", "pass")
    notes = [note for note in report.program.unchecked if "success" in note]
    assert [note.partition("because ")[2] for note in notes] == reasons
