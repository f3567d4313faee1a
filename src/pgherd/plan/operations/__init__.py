"""Plans actions that take several passes. Each is tracked by a ``PostgresOperation`` (decision 8).

The names of an operation's steps are stored in its status. They must not change, because a newer operator resumes a
running operation by these names.

The planner of an action returns its next step. :mod:`.stages` applies cancellations and limits to that,
:mod:`.operations` decides whose turn it is, and :mod:`.status` records the result.
"""
