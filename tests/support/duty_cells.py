"""Cells of the matrix of duties, written as a report shows them."""

from dataclasses import replace

from outlast._internal.results.history.coverage import HostDuty
from outlast._internal.results.history.duties import Duty


def duty_cell(host, duty, state="untested", reason="", label="", **fields):
    """Return a host's duty, given as a ``Duty`` or as its label."""
    task = Duty.from_label(duty) if isinstance(duty, str) else duty
    return replace(HostDuty.untested(host, task, reason), state=state, label=label, **fields)
