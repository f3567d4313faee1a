"""Leads a transfer to the requested stage. The :mod:`loop` acts, and the :mod:`schedule` limits its reading."""
