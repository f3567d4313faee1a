"""Programs that do one task and exit.

A contract in pyproject.toml orders the folders. ``cutover``, ``copy`` and ``bootstrap`` have what several jobs share.
"""
