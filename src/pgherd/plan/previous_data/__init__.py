"""Guards previous data: the copies that upgrades, restores and rollbacks keep on the members' volumes.

:mod:`records` derives which copies exist, :mod:`marks` writes that to the claims, and :mod:`decision` decides each
deletion. :mod:`guard` turns its obstacles into messages.
"""
