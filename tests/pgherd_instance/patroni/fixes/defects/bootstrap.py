"""A bootstrap does not complete after a short failure

## What happens

1. If the DCS is unreachable during a bootstrap, `Ha._handle_dcs_error` demotes the new database, although it is not the
   leader yet. It restarts as a replica without an upstream, and `Ha.post_bootstrap` waits forever for the end of its
   recovery.
2. If the answer to the creation of `initialize` is lost, or Patroni dies right after it, the member finds its own key.
   All members then report "waiting for leader to bootstrap". The key does not expire.
3. A killed `initdb` leaves a data directory that is not empty, so the next Patroni does not bootstrap again. The script
   gets this state from a failing `initdb --no-clean`.
4. `Bootstrap.create_or_update_role` runs with a statement timeout of two seconds. If that expires, the bootstrap fails,
   even after a long restore. The context of the error quotes the role's password.

## What should happen

The bootstrap continues or starts again once the failure is over. No error contains a password.

## A possible fix

1. Do not demote while `bootstrapping` is set. No other member can bootstrap while `initialize` exists.
2. Store the member's name together with the key, and let only that member release it.
3. Run `initdb` in another directory, and move the result into place.
4. Create the roles without a timeout, and report only the primary message of an error.
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

from harness import Setting, cycle, main, until

WAITS_LONGER_THAN_THE_TIMEOUT = """
SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND now() - query_start > interval '2.5 s'
"""


def an_outage_of_the_dcs_demotes_the_new_database(setting: Setting) -> bool:
    member = setting.member(data := setting.data("one"))
    assert cycle(member) == "trying to bootstrap a new cluster"
    member.ha._handle_dcs_error()
    return bool(data.sql("SELECT pg_is_in_recovery()"))


def a_member_waits_for_its_own_key(setting: Setting) -> bool:
    """The answer to this write was lost, or the pod died after it."""
    member = setting.member(setting.data("one"))
    assert member.dcs.initialize(create_new=True)
    until(lambda: member.dcs.get_cluster().initialize == "")
    return cycle(member) == "waiting for leader to bootstrap"


def an_unfinished_initdb_leaves_data(setting: Setting) -> bool:
    """With this option, a failed ``initdb`` leaves what a killed one does."""
    server = setting.member(setting.data("one")).postgresql
    assert not server.initdb("--no-clean", "--no-sync", "--set=work_mem=invalid")
    return not server.data_directory_empty()


def a_slow_role_fails_and_shows_its_password(setting: Setting) -> bool:
    member = setting.member(data := setting.data("one").initdb())
    assert member.postgresql.start()
    with ThreadPoolExecutor() as threads, data.connect() as other:
        other.execute("BEGIN; CREATE ROLE standby")
        created = threads.submit(member.postgresql.bootstrap.create_or_update_role, "standby", "secret", [])
        until(lambda: created.done() or data.sql(WAITS_LONGER_THAN_THE_TIMEOUT))
        other.execute("ROLLBACK")
    error = created.exception()
    assert error is None or "statement timeout" in str(error)
    return error is not None and "secret" in str(error)


CASES = (
    an_outage_of_the_dcs_demotes_the_new_database,
    a_member_waits_for_its_own_key,
    an_unfinished_initdb_leaves_data,
    a_slow_role_fails_and_shows_its_password,
)
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
