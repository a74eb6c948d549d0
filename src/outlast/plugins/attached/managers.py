"""The interface through which Outlast asks an attached cluster's manager."""

from outlast._internal.places.attached.managers import Discovered as Discovered
from outlast._internal.places.attached.managers import ListedMember as ListedMember
from outlast._internal.places.attached.managers import ManagerAccess as ManagerAccess
from outlast._internal.places.attached.managers import ManagerAttachment as ManagerAttachment
from outlast.moved import keep_released_names

keep_released_names(__name__)
