"""Runs the original Patroni with these patches:

* ``access``: changes need a password, except from 127.0.0.1 or ::1 to the same.
* ``archive``: standbys keep WAL until it is archived, and members publish their archive status.
* ``bootstrap``: a bootstrap survives a failure of the pod or the API server.
* ``configuration_files``: a starting server never reads a partly written file.
* ``dead_server``: a synchronous standby takes over at once if PostgreSQL dies or hangs.
* ``defaults``: default parameters of this image.
* ``etcd_copies``: with etcd, members copy their role and the cluster's state to Kubernetes.
* ``etcd_errors``: members report why they cannot use etcd.
* ``etcd_lock``: the lock in etcd is as safe as the one in Kubernetes.
* ``etcd_mismatch``: a member does not start a second cluster in the wrong etcd.
* ``etcd_requests``: members change etcd for the operator.
* ``etcd_timeouts``: a hanging etcd leaves time for failsafe mode.
* ``failed_start``: members report why PostgreSQL does not start.
* ``full_volume``: the database is read-only while its volume is nearly full.
* ``handover``: a stopping primary releases the leader lock without fixed pauses.
* ``interrupted_rewind``: PostgreSQL does not start on partly rewound data.
* ``keepalive``: the supervisor is Patroni's watchdog.
* ``leader_key``: a stopping primary keeps the leader key unless a replica has all commits.
* ``leader_race``: the loser of a race for the leader lock cannot overwrite the winner.
* ``missed_settings``: settings that change during startup are applied afterwards.
* ``quorum_votes``: a restarted replica votes only after it has replayed its WAL.
* ``reinitialize``: a member that cannot follow the leader (``divergence``, ``missing_wal``) is reinitialized.
* ``replayed_settings``: a replica starts with the limits that old WAL requires.
* ``short_lock``: the ``ttl`` may be as short as ten seconds.
* ``slowness``: members publish their current incident.
* ``standby_timeline``: a standby leader that does not stream publishes its current timeline.
* ``startup_time``: Patroni and PostgreSQL start faster.
* ``termination``: SIGTERM cannot cause a deadlock.
* ``upgrades``: support for major upgrades.
* ``wal_summaries``: WAL summaries cannot block a promotion.

Each patch replaces Patroni's methods by name. If a name is missing, Patroni does not start and the pod tests fail.
"""
