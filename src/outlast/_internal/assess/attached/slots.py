"""Reports the logical slots that a change of primary would lose, since no failure may be run to show that."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.deployment.facts.model import FACTS_FILE
from outlast._internal.places.attached.logical_slots import SlotSurvey
from outlast._internal.places.attached.slot_advice import slot_advice
from outlast._internal.places.attached.spec import SLOT_LOSS, AttachedSpec
from outlast._internal.results.history.review import ReviewItem

SLOT_RULE: Final = "slot-not-copied"


def with_endangered_slots(
    review: Sequence[ReviewItem], survey: SlotSurvey, attached: AttachedSpec
) -> tuple[ReviewItem, ...]:
    """Return a review with an item for each endangered slot, in place of the weaker check of the collected hosts.

    The item is an error unless the user allows the loss. In that case, the failures show what happens.
    """
    items = [item for item in review if item.rule != SLOT_RULE]
    for slot in survey.endangered:
        item = ReviewItem(
            file=FACTS_FILE,
            line=None,
            severity="warning" if attached.allows(SLOT_LOSS) else "error",
            summary=slot.description[0].upper() + slot.description[1:],
            consequence="After a change of primary, its consumer cannot resume and must start from a new snapshot.",
            correction=slot_advice(replace(survey, endangered=[slot], doubt=""), attached),
            rule=SLOT_RULE,
        )
        items.append(item)
    return tuple(items)
