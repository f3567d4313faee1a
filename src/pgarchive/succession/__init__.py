"""The archives of all clusters that had one name, and the one that a new cluster continues.

Each cluster writes to a directory with its own uid. So a lost site that returns cannot damage its successor's archive.

* ``candidates``: which archives may have the latest data. Pure.
* ``namesakes``: reads the archives' facts, and stores a successor's origin.
* ``kept_data``: whether a cluster on kept volumes has all commits of an earlier archive.
* ``latest``: the backups and the WAL that reach the end of an archive, even before its first backup.
"""
