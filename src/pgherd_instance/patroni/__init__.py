"""Runs the original Patroni with a series of patches.

``features`` add behaviour, ``slots`` keeps replication slots, ``fixes`` work around defects, and ``timing`` shortens
waits. A patch changes Patroni through :mod:`pgherd_instance.system.patching`, in its function ``install``. Methods that
several patches share are in ``hooks``.

``startup_time`` belongs to ``timing``, but stays here, because a running Patroni finds it by name.
"""
