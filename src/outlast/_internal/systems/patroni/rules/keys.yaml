# The keys that Patroni reads, including older spellings. A section that is not listed is not checked.
sections:
  "": >-
    name scope namespace log ctl restapi bootstrap postgresql watchdog tags citus thread_pool_size thread_stack_size
    site consul etcd etcd3 exhibitor kubernetes raft zookeeper
  bootstrap: dcs initdb method pg_hba post_bootstrap post_init users
  bootstrap.dcs: >-
    ttl loop_wait retry_timeout maximum_lag_on_failover maximum_lag_on_syncnode max_timelines_history check_timeline
    primary_start_timeout primary_stop_timeout master_start_timeout master_stop_timeout primary_race_backoff pause
    synchronous_mode synchronous_mode_strict synchronous_node_count failsafe_mode postgresql standby_cluster
    slots permanent_slots permanent_replication_slots ignore_slots member_slots_ttl
    synchronous_cross_site manage_synchronized_standby_slots
  # A node's own postgresql section can also have these keys, except use_slots.
  bootstrap.dcs.postgresql: >-
    use_slots use_pg_rewind parameters pg_hba pg_ident pg_ctl_timeout recovery_conf callbacks basebackup rewind
    create_replica_methods create_replica_method remove_data_directory_on_rewind_failure bin_dir bin_name
    remove_data_directory_on_diverged_timelines use_unix_socket use_unix_socket_repl custom_conf config_base_name
    pre_promote before_stop database krbsrvname pg_hosts
    parameters_primary parameters_replica parameters_standby_leader pg_hba_primary pg_hba_replica pg_hba_standby_leader
    pg_ident_primary pg_ident_replica pg_ident_standby_leader pg_hosts_primary pg_hosts_replica pg_hosts_standby_leader
  postgresql: >-
    listen connect_address proxy_address data_dir config_dir pgpass authentication name scope
    superuser replication pg_rewind
  postgresql.authentication: superuser replication rewind
  postgresql.authentication.superuser: &login >-
    username password sslmode sslcert sslkey sslpassword sslrootcert sslcrl sslcrldir sslnegotiation gssencmode
    channel_binding
  postgresql.authentication.replication: *login
  postgresql.authentication.rewind: *login
  postgresql.callbacks: on_start on_stop on_restart on_reload on_role_change
  postgresql.recovery_conf: &recovery >-
    restore_command archive_cleanup_command recovery_end_command recovery_min_apply_delay recovery_target
    recovery_target_action recovery_target_inclusive recovery_target_lsn recovery_target_name recovery_target_time
    recovery_target_timeline recovery_target_xid primary_conninfo primary_slot_name promote_trigger_file standby_mode
  bootstrap.dcs.postgresql.recovery_conf: *recovery
  restapi: >-
    listen connect_address authentication auth certfile keyfile keyfile_password cafile ciphers verify_client allowlist
    allowlist_include_members http_extra_headers https_extra_headers request_queue_size server_tokens thread_pool_size
    handshake_timeout request_timeout
  restapi.authentication: username password
  watchdog: mode device safety_margin driver
  tags: nofailover failover_priority nosync sync_priority nostream noloadbalance clonefrom replicatefrom
  etcd: &etcd >-
    host hosts port url proxy srv srv_suffix use_proxies protocol username password cacert cert key
    verify verify_hostname hostname_checks_common_name
  etcd3: *etcd
  consul: >-
    host url port scheme token verify cacert cert key dc checks consistency register_service service_tags
    service_check_interval service_check_tls_server_name
  zookeeper: hosts use_ssl cacert cert key key_password verify set_acls auth_data exhibitor
  raft: >-
    self_addr bind_addr partner_addrs data_dir password min_timeout max_timeout connection_timeout
    append_entries_period connection_retry_time leader_fallback_timeout

# A misplaced key is not reported if it has the value that applies anyway.
defaults: {use_slots: "on", nofailover: "off", nosync: "off", noloadbalance: "off", clonefrom: "off"}

# An ignored key is an error if it is one of these,
required: scope name restapi postgresql restapi.listen postgresql.listen postgresql.data_dir postgresql.authentication
# or if it is or contains one of these with a matching value.
vital:
  use_pg_rewind: "on"
  synchronous_mode: on|quorum
  synchronous_mode_strict: "on"
  synchronous_node_count: "[2-9]"
  failsafe_mode: "on"
  nofailover: "on"
  mode: required?
  pg_hba: .*replication.*
  hosts: .+
