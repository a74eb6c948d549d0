"""The reasons for which a step of the tour ends early."""

from __future__ import annotations

from outlast._internal.base.errors import OutlastError


class StepEndedError(OutlastError):
    """The cluster is in a state in which the step cannot go on. The duty under test has failed."""


class StepHinderedError(OutlastError):
    """Outlast could not arrange the test. The duty stays untested."""


class StepOverloadedError(OutlastError):
    """The measured delays of this machine explain what went wrong. The duty stays untested."""
