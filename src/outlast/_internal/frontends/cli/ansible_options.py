"""Ansible's own options, for the commands that take a playbook."""

from __future__ import annotations

import click

inventory_option = click.option(
    "--inventory",
    "-i",
    multiple=True,
    metavar="FILE",
    help="The inventory of an Ansible playbook, which your ansible-playbook then renders. It reaches no host.",
)
extra_vars_option = click.option(
    "--extra-vars",
    "-e",
    multiple=True,
    metavar="NAME=VALUE",
    help="With --inventory: set variables as in Ansible, also as JSON or @FILE. Can be repeated.",
)
