"""robfig/cron, the library of CloudNativePG, judges which schedules are valid. Debian has its version 3."""

import os
import subprocess
from pathlib import Path

from skips import needs, unless

from outlast._internal.deployment.formats.schedules import schedule_error

GOPATH = Path("/usr/share/gocode")
PROGRAM = """
package main

import ("fmt"; "os"; "github.com/robfig/cron")

func main() {
    fields := cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.DowOptional | cron.Descriptor
    for _, schedule := range os.Args[1:] {
        _, err := cron.NewParser(fields).Parse(schedule)
        fmt.Println(err == nil)
    }
}
"""
SCHEDULES = [
    *(
        "0 0 0 * * *",
        "0 2 * * *",
        "0 0 * * 0",
        "0 0 2 * * 7",
        "0 0 24 * * *",
        "0 0 2 ? JAN-mar Sun",
        "0 0 2 * * * 2030",
    ),
    *(
        "0 */15 * * * *",
        "0 */0 * * * *",
        "0 5/10 1,13 * * *",
        "0 0 22-2 * * *",
        "0 0 2 L * *",
        "0 0 2 * * monday",
    ),
    *(
        "0 0 2 * * 1-2-3",
        "0 0 1,,2 * * *",
        "* * * *",
        "@daily",
        "@Daily",
        "@reboot",
        "@every 1h30m",
        "@every 1d",
    ),
]


@needs("go")
@unless(None if (GOPATH / "src/github.com/robfig/cron").exists() else "golang-github-robfig-cron-dev")
def test_the_library_accepts_the_same_schedules(tmp_path):
    (tmp_path / "main.go").write_text(PROGRAM)
    variables = os.environ | {"GOPATH": str(GOPATH), "GO111MODULE": "off", "GOFLAGS": ""}
    command = ["go", "run", "main.go", *SCHEDULES]
    answers = subprocess.check_output(command, cwd=tmp_path, env=variables, text=True, timeout=120).split()
    real = {schedule: answer == "true" for schedule, answer in zip(SCHEDULES, answers, strict=True)}
    assert {schedule: not schedule_error(schedule) for schedule in SCHEDULES} == real
