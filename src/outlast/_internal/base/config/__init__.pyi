from outlast.config.cluster import (
    ClusterSpec as ClusterSpec,
)
from outlast.config.cluster import (
    NodeSpec as NodeSpec,
)
from outlast.config.cluster import (
    ServiceSpec as ServiceSpec,
)
from outlast.config.drill import (
    SYMBOLIC_TARGETS as SYMBOLIC_TARGETS,
)
from outlast.config.drill import (
    ClientsSpec as ClientsSpec,
)
from outlast.config.drill import (
    ClusterNeeds as ClusterNeeds,
)
from outlast.config.drill import (
    DrillSpec as DrillSpec,
)
from outlast.config.drill import (
    TimelineEntry as TimelineEntry,
)
from outlast.config.drill import (
    WorkloadSpec as WorkloadSpec,
)
from outlast.config.drill import (
    check_targets as check_targets,
)
from outlast.config.loader import (
    drill_names as drill_names,
)
from outlast.config.loader import (
    drill_suites as drill_suites,
)
from outlast.config.loader import (
    load_any as load_any,
)
from outlast.config.loader import (
    load_cluster as load_cluster,
)
from outlast.config.loader import (
    load_clusters as load_clusters,
)
from outlast.config.loader import (
    load_drill as load_drill,
)
from outlast.config.loader import (
    preset_names as preset_names,
)
from outlast.config.loader import (
    stored_drill as stored_drill,
)
from outlast.config.overrides import (
    split_overrides as split_overrides,
)
from outlast.config.serialise import (
    to_document as to_document,
)
from outlast.config.stored import (
    read_stored_cluster as read_stored_cluster,
)
from outlast.config.stored import (
    stored_cluster as stored_cluster,
)
from outlast.plugins.pg_auto_failover.envfile import (
    EnvSettings as EnvSettings,
)
from outlast.plugins.pg_auto_failover.envfile import (
    load_env_file as load_env_file,
)
from outlast.plugins.pgpool.balancer_file import (
    BackendSpec as BackendSpec,
)
from outlast.plugins.pgpool.balancer_file import (
    BalancerCluster as BalancerCluster,
)
from outlast.plugins.pgpool.balancer_file import (
    BalancerSpec as BalancerSpec,
)
from outlast.plugins.pgpool.balancer_file import (
    PoolConfig as PoolConfig,
)
from outlast.plugins.pgpool.balancer_file import (
    ReplicaSpec as ReplicaSpec,
)
from outlast.plugins.pgpool.balancer_file import (
    load_balancers as load_balancers,
)
from outlast.plugins.postgres.section import (
    PostgresqlSpec as PostgresqlSpec,
)
