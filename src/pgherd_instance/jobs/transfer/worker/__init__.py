"""Leads a transfer to the requested stage.

The :mod:`loop` asks the :mod:`observer`, takes the :mod:`decision`, and acts. Until the switch, the :mod:`schedule`
chooses the databases that a round reads.
"""
