"""The hosts in the user's deployment that are neither data nodes nor voting DCS members."""

from outlast._internal.lab.interfaces.base import Role
from outlast._internal.lab.interfaces.service import SystemService
from outlast._internal.places.as_written.section import SYSTEM


class OtherHost(SystemService):
    """A host that runs your own proxies or other services."""

    kind = "host"
    role = Role.BALANCER
    owner = SYSTEM
