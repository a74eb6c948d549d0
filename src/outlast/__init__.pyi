from outlast._internal.base.errors import OutlastError as OutlastError
from outlast._internal.frontends.api import Cluster as Cluster
from outlast._internal.frontends.api import Injected as Injected
from outlast._internal.frontends.api import Limits as Limits
from outlast._internal.frontends.api import OwnCluster as OwnCluster
from outlast._internal.frontends.api import Recorded as Recorded
from outlast._internal.frontends.api import Recording as Recording
from outlast._internal.frontends.api import cluster as cluster
from outlast._internal.frontends.api.assessing import assess as assess
from outlast._internal.results.checkers.base import Evidence as Evidence
from outlast._internal.results.checkers.base import Finding as Finding
from outlast._internal.results.checkers.base import Verdict as Verdict
from outlast._internal.results.checkers.offline import Checked as Checked
from outlast._internal.results.checkers.offline import check as check
from outlast._internal.results.history.assessment import Assessment as Assessment

__version__: str
