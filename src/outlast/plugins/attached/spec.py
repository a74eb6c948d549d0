"""Names the nodes of an attached cluster."""

from outlast._internal.places.attached.spec import as_name as as_name
from outlast.moved import keep_released_names

keep_released_names(__name__)
