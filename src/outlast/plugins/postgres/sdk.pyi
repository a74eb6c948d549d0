# isort: skip_file
## Run servers
from outlast.plugins.postgres.system import PostgresSystem as PostgresSystem
from outlast.plugins.postgres.traits import SERVER_TRAITS as SERVER_TRAITS
from outlast.plugins.postgres.servers.operations import OperableServers as OperableServers
from outlast.plugins.postgres.servers.server import PostgresServer as PostgresServer
from outlast.plugins.postgres.builds.install import Origin as Origin
from outlast.plugins.postgres.builds.install import PostgresInstall as PostgresInstall
from outlast.plugins.postgres.builds.chosen import postgres_origin as postgres_origin
from outlast.plugins.postgres.builds.install import installed as installed
from outlast.plugins.postgres.builds.packages import postgres_package_hint as postgres_package_hint
from outlast.plugins.postgres.servers.bootstrap import make_data as make_data
from outlast.plugins.postgres.servers.bootstrap import make_witness_data as make_witness_data
from outlast.plugins.postgres.servers.bootstrap import not_streaming as not_streaming
from outlast.plugins.postgres.servers.bootstrap import password as password
from outlast.plugins.postgres.servers.seed import POSTGRES_UID as POSTGRES_UID
from outlast.plugins.postgres.servers.seed import SUPERUSER as SUPERUSER
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT as POSTGRES_PORT
from outlast.plugins.postgres.servers.settings import REPLICATOR as REPLICATOR
from outlast.plugins.postgres.servers.views import Connection as Connection
from outlast.plugins.postgres.servers.views import fetch_within as fetch_within
from outlast.plugins.postgres.servers.server import log_file as log_file

## Configure servers
from outlast.plugins.postgres.servers.settings import server_parameters as server_parameters
from outlast.plugins.postgres.servers.settings import hba_lines as hba_lines
from outlast.plugins.postgres.servers.settings import text as text
from outlast.plugins.postgres.servers.settings import eligible as eligible
from outlast.plugins.postgres.servers.server import NODE_SETTING as NODE_SETTING
from outlast.plugins.postgres.servers.server import quote as quote
from outlast.plugins.postgres.section import with_parameters as with_parameters
from outlast.plugins.postgres.servers.parameter_check import refused_parameters as refused_parameters
from outlast.plugins.postgres.servers.defaults import rendered_node as rendered_node
from outlast.plugins.postgres.servers._sync import synchronous_standby_names as synchronous_standby_names

## Assess a cluster
from outlast.plugins.postgres.failures import FailureCatalog as FailureCatalog
from outlast.plugins.postgres.failures import step as step
from outlast.plugins.postgres.remedies import RemedyCatalog as RemedyCatalog
from outlast.plugins.postgres.replication_mode import ReplicationMode as ReplicationMode
from outlast.plugins.postgres.replication_mode import stated_mode as stated_mode
from outlast.plugins.postgres.importers.synchronous import parse_standby_names as parse_standby_names

## Import files
from outlast.plugins.postgres.importers.draft import Draft as Draft
from outlast.plugins.postgres.importers.draft_state import DraftNode as DraftNode
from outlast.plugins.postgres.importers.evidence import Fact as Fact
from outlast.plugins.postgres.importers.evidence import Precedence as Precedence
from outlast.plugins.postgres.importers.conf_file import read_conf as read_conf
from outlast.plugins._deployment.formats.values import connection_options as connection_options
from outlast.plugins._deployment.releases import version_in as version_in
from outlast.plugins.postgres.importers.postgres import take_version as take_version
from outlast.plugins.postgres.importers.postgresql_conf import IN_POSTGRESQL_CONF as IN_POSTGRESQL_CONF
from outlast.plugins.postgres.importers._harmless import is_harmless_key as is_harmless_key
from outlast.plugins._deployment.formats.addresses import machine_of as machine_of

## Edit files
from outlast.plugins.postgres.editing.editor import ConfigEditor as ConfigEditor
from outlast.plugins._deployment.formats.errors import NotEditableError as NotEditableError
from outlast.plugins.postgres.editing.editor import SettingsChange as SettingsChange
from outlast.plugins.postgres.editing.editor import Texts as Texts
from outlast.plugins.postgres.editing.editor import conf_value as conf_value
from outlast.plugins.postgres.editing.conf_text import with_assignments as with_assignments
from outlast.plugins.postgres.editing.editor import untested as untested
from outlast.plugins.postgres.importers.this_machine import ThisMachine as ThisMachine
