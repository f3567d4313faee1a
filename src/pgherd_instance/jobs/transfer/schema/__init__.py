"""Copies the definitions of a database.

* :mod:`definitions` dumps them whenever the :mod:`catalogs` have changed.
* :mod:`restore` creates them, :mod:`views` tries them, and :mod:`refusals` records what the target refuses.
* :mod:`remedies` and :mod:`search_path` handle definitions that would reject the source's own rows.
* :mod:`triggers` keeps the user's event triggers from firing.
"""
