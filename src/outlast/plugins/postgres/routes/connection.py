"""Helpers that describe a route to its clients."""

from outlast._internal.postgres.routes.connection import ROLES as ROLES
from outlast._internal.postgres.routes.connection import view as view
from outlast.moved import keep_released_names

keep_released_names(__name__)
