"""The pod's side of ``pgherd migrate`` and ``pgherd rehearse`` (:mod:`pgjobs.migration`).

* ``conversations`` answer the command line, and clean up if either side dies.
* ``login`` is the tool's temporary role.
* ``guard`` cancels the tool's statements when clients wait, and ``replicas`` extends that to their readers.
* ``observer`` measures the tool on a clone.
* ``guarded_login`` and ``observed_login`` run these two in threads, whose ``failures`` reach the command line.
"""
