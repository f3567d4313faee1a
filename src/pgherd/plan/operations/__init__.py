"""Plans actions that take several passes. Each is tracked by a ``PostgresOperation`` (decision 8).

The names of an operation's steps are stored in its status. They must not change, because a newer operator resumes a
running operation by these names.
"""
