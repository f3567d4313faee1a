"""What the statements of a schema migration do to other clients.

* ``measurements`` are what a pod records during a rehearsal.
* ``steps`` turns the log into statements, and ``holds`` assigns the locks to them.
* ``verdicts`` judges each statement, and ``advice`` better ways to write a statement.
* ``scripts`` splits SQL into statements.
"""
