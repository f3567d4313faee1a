"""Keeps each copy current until the switch (:mod:`follower`), also after DDL at the source (:mod:`changes`)."""
