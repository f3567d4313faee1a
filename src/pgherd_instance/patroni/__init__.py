"""Runs the original Patroni with a series of patches.

``features`` add behaviour, and ``fixes`` work around defects. A patch changes Patroni through
:mod:`pgherd_instance.system.patching`, in its function ``install``. Methods that several patches share are in
``hooks``.

``startup_time`` is a feature, too. It stays here, because a running Patroni finds it by name.
"""
