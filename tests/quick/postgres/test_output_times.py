"""A program's output is stored with the time of each line, and without its secrets."""

import os

from outlast._internal.postgres.application.output_times import OutputTimes


async def test_each_line_has_the_time_of_the_write_that_added_it(tmp_path):
    log = tmp_path / "program.out"
    times = OutputTimes(log)
    for at_s, text in ((100.25, "started\n"), (107.5, "Traceback:\n  using hunter2xyz9\nno newline")):
        with log.open("a") as file:
            file.write(text)
        os.utime(log, (at_s, at_s))
        await times.stop()  # this takes a last sample
    times.store(tmp_path, ["hunter2xyz9"])
    assert (tmp_path / "logs/program.log").read_text().splitlines() == [
        "1970-01-01 00:01:40.250000 started",
        "1970-01-01 00:01:47.500000 Traceback:",
        "1970-01-01 00:01:47.500000   using REDACTED",
        "1970-01-01 00:01:47.500000 no newline",
    ]
