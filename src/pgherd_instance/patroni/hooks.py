"""The methods of Patroni that several patches share, and the order in which the patches run.

Nothing is caught here. If a callback raises, the later ones do not run, and Patroni's caller gets the exception.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from pgherd_instance.config import output_plugins
from pgherd_instance.patroni.features import (
    archive,
    archived_tail,
    data_writer,
    dead_server,
    diverged_commits,
    failed_start,
    full_volume,
    index_gate,
    inspection,
    keepalive,
    leader_key,
    local_replicas,
    lost_commits,
    member_settings,
    own_sessions,
    reinitialize,
    replay_stop,
    reused_files,
    right_to_lead,
    right_to_write,
    scheduled_jobs,
    slowness,
    state_stamp,
    upgrade_pause,
    upgrades,
    wal_volume,
)
from pgherd_instance.patroni.fixes import bootstrap, interrupted_rewind, quorum_votes, wal_summaries
from pgherd_instance.patroni.slots import client_slots, idle_slots, lost_slots, slot_race, slot_switchover
from pgherd_instance.patroni.timing import planned_restart, short_sleeps, wakeups
from pgherd_instance.system.patching import Original, wrap

TAGS = (
    slowness.tags,
    slowness.REPLICATION.tags,
    reinitialize.tags,
    diverged_commits.GUARD.tags,
    failed_start.tags,
    wal_volume.CARETAKER.tags,
    archive.tags,
    full_volume.GUARD.tags,
    upgrade_pause.ESTIMATE.tags,
    member_settings.tags,
    member_settings.LOADED.tags,
    member_settings.REPLAYED.tags,
    inspection.tags,
    replay_stop.REPLAY_STOP.tags,
    data_writer.DATA_WRITER.tags,
    right_to_lead.CANDIDACY.tags,
    client_slots.SLOTS.tags,
    slot_race.RACE.tags,
)
"""Each takes Patroni's ``Ha`` and returns tags of this member. Empty tags are not published."""
PARAMETERS = (
    archive.archive_on_standbys,
    full_volume.GUARD.set_read_only,
    output_plugins.allow_shipped,
    scheduled_jobs.remove_schedulers,
    wal_summaries.SUMMARIES.switch_off,
)
"""Each changes the server's parameters in place, given them and Patroni's section ``postgresql``."""
BEFORE_CYCLE = (
    full_volume.GUARD.watch,
    upgrade_pause.ESTIMATE.watch,
    right_to_lead.CANDIDACY.watch,
    member_settings.LOADED.note,
    member_settings.REPLAYED.note,
)
AFTER_CYCLE = (
    full_volume.GUARD.apply,
    wal_summaries.SUMMARIES.observe,
    idle_slots.IDLE_SLOTS.advance,
    client_slots.SLOTS.watch,
    lost_slots.LOSSES.record,
    slot_race.RACE.watch,
    replay_stop.REPLAY_STOP.apply,
    inspection.SHARED_CONFIGURATION.write,
    data_writer.DATA_WRITER.record,
    index_gate.follow_role,
    lost_commits.note_recovery,
    diverged_commits.GUARD.end_wait,
    archive.UPDATES.write,
    state_stamp.renew,
    member_settings.LOADED.hurry,
    wakeups.STREAMS.expect,
)
"""Each takes ``Ha``. They run outside Patroni's handler for unexpected errors, so an exception ends Patroni."""


def _add_tags(own_tags: Original, ha: Any) -> dict[str, Any]:
    ours = {name: value for tags in TAGS for name, value in tags(ha).items() if value}
    return {**own_tags(ha), **ours}


def _change_parameters(own_parameters: Original, handler: Any, section: Mapping[str, Any]) -> Any:
    parameters = own_parameters(handler, section)
    for change in PARAMETERS:
        change(parameters, section)
    return parameters


def _run_callbacks(cycle: Original, ha: Any) -> Any:
    for before in BEFORE_CYCLE:
        before(ha)
    message = cycle(ha)
    for after in AFTER_CYCLE:
        after(ha)
    return message


Wrappers = Mapping[str, tuple[Callable[..., Any], ...]]
"""The wrappers of each method, the outermost first."""

WRAPPERS: Wrappers = {
    "patroni.api.RestApiHandler.get_postgresql_status": (
        right_to_lead.CANDIDACY.add_report,
        quorum_votes.report_replay,
        slot_switchover.add_copies,
    ),
    "patroni.api.RestApiHandler.is_failover_possible": (
        right_to_lead.CANDIDACY.note_failover,
        slot_switchover.check_request,
    ),
    "patroni.ha.Ha.__init__": (dead_server.start_watcher, wal_volume.CARETAKER.start, archive.publish_when_woken),
    "patroni.ha.Ha.get_effective_tags": (_add_tags,),
    "patroni.ha.Ha.run_cycle": (_run_callbacks,),
    # This is the part of the cycle in which Patroni catches errors.
    "patroni.ha.Ha._run_cycle": (
        reinitialize.without_control_file,
        upgrades.exit_for_other_data,
        upgrades.exit_for_fallback,
        upgrades.PROGRAMS.exit_for_other_version,
        upgrades.FIRST_START.exit_if_it_fails,
        interrupted_rewind.check_data_first,
    ),
    "patroni.ha.Ha._handle_dcs_error": (bootstrap.wait_for_dcs,),
    "patroni.ha.Ha._process_multisync_replication": (
        planned_restart.STANDBYS.choose_after_return,
        short_sleeps.until_synchronous,
    ),
    "patroni.ha.Ha.acquire_lock": (keepalive.note_time,),
    "patroni.ha.Ha.cancel_initialization": (failed_start.report_bootstrap, bootstrap.delete_marker),
    "patroni.ha.Ha.is_healthiest_node": (right_to_lead.CANDIDACY.race, slot_race.RACE.leave_to_others),
    "patroni.ha.Ha.recover": (
        right_to_lead.CANDIDACY.release_inherited_lock,
        dead_server.fail_over_first,
        wal_volume.CARETAKER.require_wal,
    ),
    "patroni.ha.Ha.shutdown": (leader_key.note_shutdown,),
    "patroni.postgresql.Postgresql._pre_promote": (
        index_gate.close_if_unproven,
        lost_commits.note_promotion,
        diverged_commits.note_promotion,
        right_to_write.require_end,
        archived_tail.replay_tail,
    ),
    "patroni.postgresql.Postgresql.initdb": (failed_start.report_initdb, bootstrap.initdb_in_staging),
    "patroni.postgresql.bootstrap.Bootstrap.create_replica": (reused_files.keep_files,),
    "patroni.postgresql.config.ConfigHandler.build_recovery_params": (
        right_to_write.stay_on_timeline,
        replay_stop.add_target,
    ),
    "patroni.postgresql.config.ConfigHandler.get_server_parameters": (_change_parameters,),
    "patroni.postgresql.config.ConfigHandler.reload_config": (
        own_sessions.reload_without_session,
        short_sleeps.until_reloaded,
    ),
    "patroni.postgresql.postmaster.PostmasterProcess.start": (
        wal_volume.CARETAKER.place,
        local_replicas.confine,
        scheduled_jobs.add_options,
        failed_start.read_errors,
    ),
    "patroni.postgresql.slots.SlotsHandler.ignore_replication_slot": (
        client_slots.SLOTS.keep,
        upgrades.keep_upgrade_slots,
    ),
}


def _etcd_wrappers() -> Wrappers:
    """Return the wrappers that go around :data:`WRAPPERS`. Pods without etcd do not import its client."""
    from pgherd_instance.dcs import etcd_problem
    from pgherd_instance.patroni.features import etcd_copies, etcd_errors, etcd_requests
    from pgherd_instance.patroni.fixes import etcd_lock, etcd_timeouts

    return {
        "patroni.ha.Ha.__init__": (etcd_copies.start_copying,),
        "patroni.ha.Ha.run_cycle": (etcd_copies.copy_after_cycle, etcd_timeouts.limit_cycle, etcd_errors.report_cycle),
        "patroni.ha.Ha._handle_dcs_error": (etcd_errors.report_error,),
        "patroni.ha.Ha.acquire_lock": (etcd_lock.acquire_as_read,),
        "patroni.ha.Ha.shutdown": (etcd_copies.copy_after_shutdown, etcd_requests.delete_keys_after_shutdown),
        etcd_problem.REQUEST: (etcd_timeouts.limit_request, etcd_problem.note_failure),
    }


def wrappers(*, with_etcd: bool) -> Wrappers:
    """Return all wrappers of the shared methods."""
    outer = _etcd_wrappers() if with_etcd else {}
    return {target: outer.get(target, ()) + WRAPPERS.get(target, ()) for target in {**WRAPPERS, **outer}}


def install(*, with_etcd: bool) -> None:
    for target, chain in wrappers(with_etcd=with_etcd).items():
        wrap(target, *chain)
