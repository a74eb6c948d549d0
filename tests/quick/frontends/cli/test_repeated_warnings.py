"""A command prints a logged warning once, however many of its runs log it."""

import logging

import click

from outlast._internal.frontends.cli.main import run


def test_each_command_prints_each_warning_once(capsys):
    log = logging.Logger("without handlers")  # pytest's handlers would take the records

    @click.command()
    def runs():
        for number in range(16):
            log.warning("db%d lags", number % 2)
            log.warning("starting relay-%d", number, extra={"topic": "relay"})

    for _ in range(2):
        assert run([], runs) == 0
        assert capsys.readouterr().err == "db0 lags\nstarting relay-0\ndb1 lags\n"
