"""Typed results of commands, and their form for programs.

A result is a dataclass or a msgspec ``Struct``. The table, the JSON and the console only render it. ``document`` turns
it into plain data, and ``schema`` describes that data. Both read the same type hints, so they cannot disagree.
"""
