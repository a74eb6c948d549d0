"""The hosts in the user's deployment that are neither data nodes nor voting DCS members."""

from outlast.plugins._stack.section import SYSTEM
from outlast.systems.base import Role
from outlast.systems.service import SystemService


class OtherHost(SystemService):
    """A host that runs your own proxies or other services."""

    kind = "host"
    role = Role.BALANCER
    owner = SYSTEM
