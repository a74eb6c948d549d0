"""Replacements for Patroni's ``Config``, and for the ``ConfigHandler`` that writes PostgreSQL's configuration."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from outlast._internal.systems.patroni.simulation.adapter.context import Context, nothing
from outlast._internal.systems.patroni.simulation.model.environment import ServerSettings


class PatroniConfig(dict[str, Any]):
    """Replaces Patroni's ``Config``. It holds a node's configuration file merged with the dynamic configuration.

    The dynamic configuration never changes during a simulated run.
    """

    dynamic_configuration: Mapping[str, Any]
    set_dynamic_configuration = save_cache = build_effective_postgresql_configuration = staticmethod(nothing)


class ServerConfigHandler:
    """Replaces Patroni's ``ConfigHandler``. It writes only the parameters in ``ServerSettings``."""

    CMDLINE_OPTIONS = ()
    postgresql_conf = config_dir = ""
    local_replication_address: Mapping[str, str] = {}
    check_directories = replace_pg_hba = replace_pg_ident = replace_pg_hosts = write_restore_command = (
        staticmethod(nothing)
    )
    resolve_connection_addresses = save_configuration_files = setup_server_parameters = staticmethod(nothing)
    effective_configuration = None
    keepalive_params: Mapping[str, int] = {}
    _strict_placeholder = "*"

    def __init__(
        self, context: Context, global_config: Any, postgresql: Any, config: Mapping[str, Any]
    ) -> None:
        self._context = context
        self._global_config = global_config
        self._postgresql = postgresql
        self._server = context.server
        self.get = config.get
        logins = config["authentication"]
        self.superuser, self.replication = logins["superuser"], logins["replication"]
        self.rewind_credentials = logins.get("rewind", self.superuser)
        self.synchronous_standby_names = config["parameters"].get("synchronous_standby_names")
        self._standby_names = None if global_config.is_synchronous_mode else self.synchronous_standby_names
        self._upstream: str | None = None
        postgresql.connection_string = f"postgres://{config['connect_address']}/postgres"
        postgresql.proxy_url = None
        postgresql.connection_pool.conn_kwargs = {"port": "5432", "connect_timeout": 3}

    @property
    def requested_synchronous_standby_names(self) -> str | None:
        """The value in the configuration files, which the server may not have loaded yet."""
        return self._standby_names

    def load_current_server_parameters(self) -> None:
        """Adopt the settings of a running server."""
        self._standby_names = self._server.settings.synchronous_standby_names or None
        self._upstream = self._server.settings.upstream if self._server.in_recovery else None

    def reload_config(self, _config: object, sighup: bool = False) -> None:
        """In strict synchronous mode, set ``synchronous_standby_names`` to a placeholder if it is unset.

        Commits then wait even though there is no synchronous standby.
        """
        modes = self._global_config
        if modes.is_synchronous_mode and modes.is_synchronous_mode_strict and self._standby_names is None:
            self.set_synchronous_standby_names(self._strict_placeholder)

    def write_postgresql_conf(self, _configuration: object = None) -> None:
        """Write the settings to the simulated server's configuration files."""
        self._server.files = ServerSettings(self._upstream, self._standby_names or "")

    def set_synchronous_standby_names(self, names: str | None) -> bool:
        """Change the setting, and reload a running server. Return whether it changed."""
        if names == self._standby_names:
            return False
        self._standby_names = names
        if self._postgresql.state == "running":
            self.write_postgresql_conf()
            self._postgresql.reload()
        return True

    def build_recovery_params(self, member: Any) -> str | None:
        """Return the node to stream from."""
        if not member or not member.conn_url or member.name == self._server.name:
            return None
        return self._context.host_of(member.conn_url)

    def check_recovery_conf(self, member: Any) -> tuple[bool, bool]:
        """Return whether following this member requires a configuration change, and whether it requires a restart."""
        if not self._server.has_standby_signal:
            return True, True
        is_new = not self._postgresql.cb_called and not self._postgresql.is_starting()
        return is_new or self.build_recovery_params(member) != self._upstream, False

    def write_recovery_conf(self, upstream: str | None) -> None:
        """Make the server a standby from its next start."""
        self._upstream, self._server.has_standby_signal = upstream, True

    def remove_recovery_conf(self) -> None:
        """Make the server a primary from its next start."""
        self._upstream, self._server.has_standby_signal = None, False

    def recovery_conf_exists(self) -> bool:
        """Return whether the server starts as a standby."""
        return self._server.has_standby_signal

    def write_pgpass(self, _login: object) -> dict[str, str]:
        """Return the extra environment variables for pg_rewind. The simulation needs none."""
        return {}

    def format_dsn(self, options: Mapping[str, str]) -> str:
        """Return pg_rewind's ``--source-server`` argument, which is just the host here."""
        return options["host"]
