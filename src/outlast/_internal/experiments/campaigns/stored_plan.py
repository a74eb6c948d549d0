"""Removes the secrets from a campaign's plan before it is stored.

A campaign is resumed with the same arguments, so the real values never need to be read back.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from dataclasses import replace

from outlast._internal.base.secrets import redacted_arguments
from outlast._internal.results.history.campaigns import CampaignPlan


def stored_plan(plan: CampaignPlan) -> CampaignPlan:
    """Return a plan without its secrets. Its cells keep their order, and stay distinct."""
    # The digest covers the secrets. A slow hash makes it expensive to test guesses against a shared campaign.
    digest = hashlib.scrypt(plan.digest.encode(), salt=b"outlast-campaign", n=1 << 14, r=8, p=1, dklen=32)
    labels = _labels([setting for cell in plan.cells for setting in cell])
    return replace(
        plan,
        cells=tuple(tuple(labels[setting] for setting in cell) for cell in plan.cells),
        command=tuple(redacted_arguments(plan.command)),
        digest=digest.hex(),
    )


def _labels(settings: list[str]) -> dict[str, str]:
    """Return each ``key=value`` without its secret. Settings that differ only in their secrets are numbered."""
    alike = defaultdict(list)
    for setting in dict.fromkeys(settings):
        (label,) = redacted_arguments([setting])
        alike[label].append(setting)
    labels = {}
    for label, group in alike.items():
        for number, setting in enumerate(group, start=1):
            labels[setting] = f"{label}#{number}" if len(group) > 1 else label
    return labels
