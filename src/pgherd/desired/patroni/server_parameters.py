"""Types of PostgreSQL parameters, and validation of their values.

Patroni drops invalid parameters and only logs this, so ``work_mem: 64M`` would silently have no effect.

The names are those that Patroni knows for PostgreSQL 12 and later, which a test verifies. Extension parameters (with a
dot), enums and strings are not checked.

:data:`RESTART_PARAMETERS` lists those with the context ``postmaster``, except for extension parameters. A test compares
it with ``postgres --describe-config`` of all supported versions.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from pgherd.errors import Fault
from pgherd.fields.paths import shown
from pgherd.fields.suggestions import nearest
from pgjobs.values import BYTES, MICROSECONDS

_SWITCHES = """
allow_alter_system allow_in_place_tablespaces allow_system_table_mods array_nulls autovacuum bonjour
check_function_bodies data_sync_retry db_user_namespace debug_pretty_print debug_print_parse debug_print_plan
debug_print_raw_parse debug_print_rewritten default_transaction_deferrable default_transaction_read_only
enable_async_append enable_bitmapscan enable_distinct_reordering enable_eager_aggregate enable_gathermerge
enable_group_by_reordering enable_hashagg enable_hashjoin enable_incremental_sort enable_indexonlyscan enable_indexscan
enable_material enable_memoize enable_mergejoin enable_nestloop enable_parallel_append enable_parallel_hash
enable_partition_pruning enable_partitionwise_aggregate enable_partitionwise_join enable_presorted_aggregate
enable_self_join_elimination enable_seqscan enable_sort enable_tidscan escape_string_warning event_triggers
exit_on_error fsync full_page_writes geqo gss_accept_delegation hot_standby hot_standby_feedback ignore_checksum_failure
ignore_invalid_pages ignore_system_indexes jit jit_debugging_support jit_dump_bitcode jit_expressions
jit_profiling_support jit_tuple_deforming krb_caseins_users lo_compat_privileges log_checkpoints log_disconnections
log_duration log_executor_stats log_hostname log_lock_failures log_lock_waits log_parser_stats log_planner_stats
log_recovery_conflict_waits log_replication_commands log_statement_stats log_truncate_on_rotation logging_collector
md5_password_warnings operator_precedence_warning parallel_leader_participation quote_all_identifiers
remove_temp_files_after_crash restart_after_crash row_security send_abort_for_crash send_abort_for_kill ssl
ssl_passphrase_command_supports_reload ssl_prefer_server_ciphers ssl_sni standard_conforming_strings summarize_wal
sync_replication_slots synchronize_seqscans syslog_sequence_numbers syslog_split_messages trace_connection_negotiation
trace_notify trace_sort track_activities track_commit_timestamp track_cost_delay_timing track_counts track_io_timing
track_wal_io_timing transaction_deferrable transaction_read_only transform_null_equals update_process_title
vacuum_truncate wal_init_zero wal_log_hints wal_receiver_create_temp_slot wal_recycle zero_damaged_pages
"""
_SIZES = """
autovacuum_work_mem backend_flush_after bgwriter_flush_after checkpoint_flush_after commit_timestamp_buffers
effective_cache_size gin_pending_list_limit huge_page_size io_combine_limit io_max_combine_limit
log_parameter_max_length log_parameter_max_length_on_error log_rotation_size log_temp_files logical_decoding_work_mem
maintenance_work_mem max_slot_wal_keep_size max_stack_depth max_wal_size min_dynamic_shared_memory
min_parallel_index_scan_size min_parallel_table_scan_size min_wal_size multixact_member_buffers multixact_offset_buffers
notify_buffers serializable_buffers shared_buffers subtransaction_buffers temp_buffers temp_file_limit
track_activity_query_size transaction_buffers vacuum_buffer_usage_limit wal_buffers wal_decode_buffer_size wal_keep_size
wal_skip_threshold wal_writer_flush_after work_mem
"""
_TIMES = """
archive_timeout authentication_timeout autovacuum_naptime autovacuum_vacuum_cost_delay bgwriter_delay checkpoint_timeout
checkpoint_warning client_connection_check_interval deadlock_timeout idle_in_transaction_session_timeout
idle_replication_slot_timeout idle_session_timeout io_worker_idle_timeout io_worker_launch_interval lock_timeout
log_autoanalyze_min_duration log_autovacuum_min_duration log_min_duration_sample log_min_duration_statement
log_rotation_age log_startup_progress_interval max_standby_archive_delay max_standby_streaming_delay
old_snapshot_threshold password_expiration_warning_threshold post_auth_delay pre_auth_delay statement_timeout
tcp_keepalives_idle tcp_keepalives_interval tcp_user_timeout transaction_timeout vacuum_cost_delay
wal_receiver_status_interval wal_receiver_timeout wal_retrieve_retry_interval wal_sender_shutdown_timeout
wal_sender_timeout wal_summary_keep_time wal_writer_delay
"""
_NUMBERS = """
autovacuum_analyze_scale_factor autovacuum_analyze_score_weight autovacuum_analyze_threshold autovacuum_freeze_max_age
autovacuum_freeze_score_weight autovacuum_max_parallel_workers autovacuum_max_workers
autovacuum_multixact_freeze_max_age autovacuum_multixact_freeze_score_weight autovacuum_vacuum_cost_limit
autovacuum_vacuum_insert_scale_factor autovacuum_vacuum_insert_score_weight autovacuum_vacuum_insert_threshold
autovacuum_vacuum_max_threshold autovacuum_vacuum_scale_factor autovacuum_vacuum_score_weight
autovacuum_vacuum_threshold autovacuum_worker_slots bgwriter_lru_maxpages bgwriter_lru_multiplier
checkpoint_completion_target commit_delay commit_siblings cpu_index_tuple_cost cpu_operator_cost cpu_tuple_cost
cursor_tuple_fraction debug_discard_caches default_statistics_target effective_io_concurrency extra_float_digits
from_collapse_limit geqo_effort geqo_generations geqo_pool_size geqo_seed geqo_selection_bias geqo_threshold
gin_fuzzy_search_limit hash_mem_multiplier io_max_concurrency io_max_workers io_min_workers io_workers jit_above_cost
jit_inline_above_cost jit_optimize_above_cost join_collapse_limit log_file_mode log_statement_sample_rate
log_transaction_sample_rate maintenance_io_concurrency max_active_replication_origins max_connections
max_files_per_process max_locks_per_transaction max_logical_replication_workers max_notify_queue_pages
max_parallel_apply_workers_per_subscription max_parallel_maintenance_workers max_parallel_workers
max_parallel_workers_per_gather max_pred_locks_per_page max_pred_locks_per_relation max_pred_locks_per_transaction
max_prepared_transactions max_repack_replication_slots max_replication_slots max_sync_workers_per_subscription
max_wal_senders max_worker_processes min_eager_agg_group_size parallel_setup_cost parallel_tuple_cost port
random_page_cost recursive_worktable_factor reserved_connections scram_iterations seq_page_cost
superuser_reserved_connections tcp_keepalives_count unix_socket_permissions vacuum_cleanup_index_scale_factor
vacuum_cost_limit vacuum_cost_page_dirty vacuum_cost_page_hit vacuum_cost_page_miss vacuum_defer_cleanup_age
vacuum_failsafe_age vacuum_freeze_min_age vacuum_freeze_table_age vacuum_max_eager_freeze_failure_rate
vacuum_multixact_failsafe_age vacuum_multixact_freeze_min_age vacuum_multixact_freeze_table_age wal_keep_segments
"""
_CHOICES = """
archive_mode backslash_quote bytea_output client_min_messages compute_query_id constraint_exclusion
debug_logical_replication_streaming debug_parallel_query default_toast_compression default_transaction_isolation
dynamic_shared_memory_type file_copy_method file_extend_method force_parallel_mode huge_pages icu_validation_level
IntervalStyle io_method log_error_verbosity log_min_error_statement log_min_messages log_statement password_encryption
plan_cache_mode recovery_init_sync_method recovery_prefetch session_replication_role shared_memory_type
ssl_max_protocol_version ssl_min_protocol_version stats_fetch_consistency synchronous_commit syslog_facility
trace_recovery_messages track_functions wal_compression wal_sync_method xmlbinary xmloption
"""
_OTHERS = """
application_name archive_command archive_library backtrace_functions bonjour_name client_encoding cluster_name
composite_type_mismatch config_file createrole_self_grant data_directory DateStyle debug_io_direct
default_table_access_method default_tablespace default_text_search_config dynamic_library_path event_source
extension_control_path extension_destdir external_pid_file hba_file hosts_file ident_file jit_provider
krb_server_keyfile lc_messages lc_monetary lc_numeric lc_time listen_addresses local_preload_libraries log_connections
log_destination log_directory log_filename log_line_prefix log_timezone logical_replication_mode
oauth_validator_libraries output_plugin_libraries restrict_nonsystem_relation_kind search_path session_preload_libraries
shared_preload_libraries ssl_ca_file ssl_cert_file ssl_ciphers ssl_crl_dir ssl_crl_file ssl_dh_params_file
ssl_ecdh_curve ssl_groups ssl_key_file ssl_passphrase_command ssl_tls13_ciphers stats_temp_directory
synchronized_standby_slots synchronous_standby_names syslog_ident temp_tablespaces TimeZone timezone_abbreviations
timing_clock_source transaction_isolation unix_socket_directories unix_socket_group wal_consistency_checking wal_level
"""
_OF_RECOVERY = """
archive_cleanup_command pause_at_recovery_target primary_conninfo primary_slot_name promote_trigger_file
recovery_end_command recovery_min_apply_delay recovery_target recovery_target_action recovery_target_inclusive
recovery_target_lsn recovery_target_name recovery_target_time recovery_target_timeline recovery_target_xid
restore_command standby_mode trigger_file
"""

SWITCH, SIZE, TIME, NUMBER, OTHER = "a switch", "an amount of memory or storage", "a time", "a number", "a text"
KINDS: Mapping[str, str] = {
    name.lower(): kind
    for kind, names in (
        (SWITCH, _SWITCHES),
        (SIZE, _SIZES),
        (TIME, _TIMES),
        (NUMBER, _NUMBERS),
        (OTHER, _CHOICES + _OTHERS),
    )
    for name in names.split()
}
"""Value type by lower-case name."""
CHOICES = frozenset(_CHOICES.lower().split())
"""Parameters that take one of several words. The words depend on the version and the build."""
OF_RECOVERY = frozenset(_OF_RECOVERY.split())
"""Recovery parameters, which Patroni sets regardless of the manifest."""
_FIELDS = {
    "primary_conninfo": "spec.standby.standby_host",
    "primary_slot_name": "spec.standby.standby_primary_slot_name",
    "recovery_min_apply_delay": "spec.standby.delay",
    "recovery_target_time": "spec.clone.timestamp or spec.standby.stop_at",
}

_UNITS = {SIZE: ("B", "kB", "MB", "GB", "TB"), TIME: tuple(MICROSECONDS), NUMBER: ()}
_OWN_UNITS = {"max_wal_size": "MB", "min_wal_size": "MB", "wal_keep_size": "MB", "shared_buffers": "8kB"}
"""Default units other than kB."""
_FIXES = {
    SWITCH: "write on or off",
    SIZE: "write an amount as 64MB (kB, MB, GB, TB)",
    TIME: "write a time as 30s (ms, s, min, h, d)",
    NUMBER: "write a number without a unit",
}
_SWITCHED = frozenset({"on", "off", "true", "false", "yes", "no", "1", "0"})
_NUMBER = re.compile(r"\s*+([-+]?(?>0x[0-9a-f]+|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?))\s*+((?:.*\S)?+)\s*+", re.IGNORECASE)


def parameter_fault(path: str, name: str, value: str) -> Fault | None:
    """Reason why Patroni ignores a parameter of a manifest; None when it does not, or when that is not known here."""
    if "." in name or "$(" in value:  # of an extension, or put together by Kubernetes
        return None
    if name.lower() in OF_RECOVERY:
        fix = f"use {_FIELDS[name.lower()]} instead" if name.lower() in _FIELDS else "remove it"
        return Fault(path, "has no effect: Patroni decides what a server recovers from", fix)
    if name.lower() not in KINDS:
        near = nearest(name.lower(), KINDS)
        return Fault.of_unknown_key(path, "is not a PostgreSQL parameter and is ignored", near)
    return value_fault(path, name, value)


def value_fault(path: str, name: str, value: str) -> Fault | None:
    """Report a value that does not have the type of its parameter."""
    kind = KINDS.get(name.lower())
    if kind is None or "$(" in value or _can_be_read(kind, value):
        return None
    meant = _meant(kind, value)
    return Fault(path, f"is not {kind} and is ignored", f"write {meant}" if meant else _FIXES[kind], shown(value))


def amount(name: str, value: str) -> float | None:
    """The value of a number or, in bytes, of a size; None for another kind of value and for text that is neither."""
    kind, match = KINDS.get(name), _NUMBER.fullmatch(value)
    if match is None or kind not in (NUMBER, SIZE) or match[2] not in ("", *_UNITS[kind]):
        return None
    number = float(int(match[1], 16)) if "x" in match[1].lower() else float(match[1])
    if kind == NUMBER:
        return number
    return number * BYTES[match[2] or _OWN_UNITS.get(name, "kB")]


def _can_be_read(kind: str, value: str) -> bool:
    if kind == OTHER:
        return True
    if kind == SWITCH:
        return value.strip().lower() in _SWITCHED
    match = _NUMBER.fullmatch(value)
    return match is not None and match[2] in ("", *_UNITS[kind])


def _meant(kind: str, value: str) -> str:
    """The value with the unit that PostgreSQL has for it: 64MB for 64M, 64mb and 64Mi. Empty when that is not clear."""
    match = _NUMBER.fullmatch(value)
    if kind != SIZE or match is None:
        return ""
    letter = match[2].lower().removesuffix("b").removesuffix("i")
    return next((f"{match[1]}{unit}" for unit in _UNITS[SIZE][1:] if unit[0].lower() == letter), "")


_NAMES = """
archive_mode autovacuum_freeze_max_age autovacuum_max_workers autovacuum_multixact_freeze_max_age
autovacuum_worker_slots bonjour bonjour_name cluster_name commit_timestamp_buffers data_directory data_sync_retry
dynamic_shared_memory_type event_source external_pid_file hba_file hot_standby huge_page_size huge_pages ident_file
io_max_combine_limit io_max_concurrency io_method jit_provider listen_addresses logging_collector
max_active_replication_origins max_connections max_files_per_process max_locks_per_transaction
max_logical_replication_workers max_notify_queue_pages max_pred_locks_per_transaction max_prepared_transactions
max_replication_slots max_wal_senders max_worker_processes min_dynamic_shared_memory multixact_member_buffers
multixact_offset_buffers notify_buffers old_snapshot_threshold port recovery_target recovery_target_action
recovery_target_inclusive recovery_target_lsn recovery_target_name recovery_target_time recovery_target_timeline
recovery_target_xid reserved_connections serializable_buffers shared_buffers shared_memory_type shared_preload_libraries
subtransaction_buffers superuser_reserved_connections track_activity_query_size track_commit_timestamp
transaction_buffers unix_socket_directories unix_socket_group unix_socket_permissions wal_buffers wal_decode_buffer_size
wal_level wal_log_hints hosts_file max_repack_replication_slots
"""
RESTART_PARAMETERS = frozenset(_NAMES.split())
