"""Outlast's exception classes. All derive from ``OutlastError``."""

from outlast._internal.base.errors import AbortedError as AbortedError
from outlast._internal.base.errors import ClusterError as ClusterError
from outlast._internal.base.errors import ConfigError as ConfigError
from outlast._internal.base.errors import FaultError as FaultError
from outlast._internal.base.errors import HarnessError as HarnessError
from outlast._internal.base.errors import HistoryError as HistoryError
from outlast._internal.base.errors import HostError as HostError
from outlast._internal.base.errors import OutlastError as OutlastError
from outlast._internal.base.errors import PluginError as PluginError
from outlast._internal.base.errors import StalledError as StalledError
from outlast._internal.base.errors import TooBusyError as TooBusyError
from outlast._internal.base.errors import UnavailableError as UnavailableError
from outlast._internal.base.errors import UnsuitableError as UnsuitableError
from outlast.moved import keep_released_names

keep_released_names(__name__)
