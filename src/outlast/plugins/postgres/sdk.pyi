# isort: skip_file
## Run servers
from outlast._internal.postgres.system import PostgresSystem as PostgresSystem
from outlast._internal.postgres.traits import SERVER_TRAITS as SERVER_TRAITS
from outlast._internal.postgres.servers.operations import OperableServers as OperableServers
from outlast._internal.postgres.servers.server import PostgresServer as PostgresServer
from outlast._internal.postgres.builds.install import Origin as Origin
from outlast._internal.postgres.builds.install import PostgresInstall as PostgresInstall
from outlast._internal.postgres.builds.chosen import postgres_origin as postgres_origin
from outlast._internal.postgres.builds.install import installed as installed
from outlast._internal.postgres.builds.install import chosen_major as chosen_major
from outlast._internal.postgres.builds.packages import postgres_package_hint as postgres_package_hint
from outlast._internal.postgres.servers.bootstrap import make_data as make_data
from outlast._internal.postgres.servers.bootstrap import make_witness_data as make_witness_data
from outlast._internal.postgres.servers.bootstrap import not_streaming as not_streaming
from outlast._internal.postgres.servers.bootstrap import password as password
from outlast._internal.postgres.servers.seed import POSTGRES_UID as POSTGRES_UID
from outlast._internal.postgres.servers.seed import SUPERUSER as SUPERUSER
from outlast._internal.postgres.servers.settings import POSTGRES_PORT as POSTGRES_PORT
from outlast._internal.postgres.servers.settings import REPLICATOR as REPLICATOR
from outlast._internal.postgres.servers.views import Connection as Connection
from outlast._internal.postgres.servers.views import fetch_within as fetch_within
from outlast._internal.postgres.servers.server import log_file as log_file

## Configure servers
from outlast._internal.postgres.servers.settings import server_parameters as server_parameters
from outlast._internal.postgres.servers.settings import hba_lines as hba_lines
from outlast._internal.postgres.servers.settings import text as text
from outlast._internal.postgres.servers.settings import eligible as eligible
from outlast._internal.postgres.servers.server import NODE_SETTING as NODE_SETTING
from outlast._internal.postgres.servers.server import quote as quote
from outlast._internal.postgres.section import with_parameters as with_parameters
from outlast._internal.postgres.servers.parameter_check import refused_parameters as refused_parameters
from outlast._internal.postgres.servers.defaults import rendered_node as rendered_node
from outlast._internal.postgres.servers.sync import synchronous_standby_names as synchronous_standby_names

## Assess a cluster
from outlast._internal.postgres.failures.standard import FailureCatalog as FailureCatalog
from outlast._internal.postgres.failures.standard import step as step
from outlast._internal.postgres.remedies import RemedyCatalog as RemedyCatalog
from outlast._internal.postgres.replication_mode import ReplicationMode as ReplicationMode
from outlast._internal.postgres.replication_mode import stated_mode as stated_mode
from outlast._internal.translate.synchronous import parse_standby_names as parse_standby_names

## Import files
from outlast._internal.translate.draft import Draft as Draft
from outlast._internal.translate.draft_state import DraftNode as DraftNode
from outlast._internal.translate.evidence import Fact as Fact
from outlast._internal.translate.evidence import Precedence as Precedence
from outlast._internal.translate.conf_file import read_conf as read_conf
from outlast._internal.deployment.formats.values import connection_options as connection_options
from outlast._internal.deployment.releases import version_in as version_in
from outlast._internal.translate.postgres import take_version as take_version
from outlast._internal.translate.postgresql_conf import IN_POSTGRESQL_CONF as IN_POSTGRESQL_CONF
from outlast._internal.translate.harmless import is_harmless_key as is_harmless_key
from outlast._internal.deployment.formats.addresses import machine_of as machine_of

## Edit files
from outlast._internal.postgres.editing.editor import ConfigEditor as ConfigEditor
from outlast._internal.deployment.formats.errors import NotEditableError as NotEditableError
from outlast._internal.postgres.editing.editor import SettingsChange as SettingsChange
from outlast._internal.postgres.editing.editor import Texts as Texts
from outlast._internal.postgres.editing.editor import conf_value as conf_value
from outlast._internal.postgres.editing.conf_text import with_assignments as with_assignments
from outlast._internal.postgres.editing.editor import untested as untested
from outlast._internal.translate.this_machine import ThisMachine as ThisMachine
