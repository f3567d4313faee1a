"""Patroni as it runs in our pods: the original, in one process with the few changes below.

* ``keepalive``: the supervisor is its watchdog (:mod:`pgherd_instance.main.watchdog`);
* ``bootstrap``: a bootstrap goes on when the Kubernetes API is away meanwhile;
* ``renewal``: data that cannot follow the leader any more are copied anew, among them those that ``divergence`` finds;
* ``replayed_settings``: a replica starts with settings that old WAL wants, so that it can replay it;
* ``archive_mode``: standbys keep WAL until it is archived;
* ``quickness``: PostgreSQL and Patroni start without a second of work for nothing;
* ``access``: from outside the pod, Patroni is steered with a password only;
* ``full_volume``: a database whose volume is nearly full reads only, and members say how full theirs is;
* ``archive_tag``: members say how their archive is;
* ``defaults``: values of this image, which everybody may override.

Each change replaces methods of Patroni by name. A Patroni that does not have such a name does not start, and the tests
with real pods show it.
"""
