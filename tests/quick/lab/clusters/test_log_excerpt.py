"""What is quoted from the log of a program that has exited."""

from __future__ import annotations

from outlast._internal.lab.clusters.early_exit import excerpt

USAGE = [f"  --flag-{number}" for number in range(20)]


def test_an_error_is_quoted_although_the_usage_follows_it() -> None:
    log = "\n".join(["starting", "flag provided but not defined: -enable-v2", *USAGE])
    assert excerpt(log, []) == ["flag provided but not defined: -enable-v2", *USAGE[-6:]]


def test_a_log_without_errors_is_quoted_from_both_ends() -> None:
    assert excerpt("\n".join(USAGE), []) == [*USAGE[:6], *USAGE[-6:]]


def test_passwords_and_terminal_codes_are_removed() -> None:
    log = "\x1b[31mERROR\x1b[0m hunter2\npostgres://app:other@db/app password=third\x07"
    assert excerpt(log, ["hunter2", ""]) == ["ERROR …", "postgres://app:…@db/app password=…"]
