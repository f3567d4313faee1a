"""Guards previous data: the copies that upgrades, restores, rollbacks and rewinds keep on the members' volumes.

:mod:`records` derives which copies exist, :mod:`marks` writes that to the claims, and :mod:`decision` decides each
deletion. :mod:`guard` turns its obstacles into messages.
"""
