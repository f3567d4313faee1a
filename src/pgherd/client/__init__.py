"""Logic shared by the command line and the console. It runs with the user's permissions and returns plain data.

* ``views``: read-only views of clusters, operators and plans
* ``manifests``: reading, validating and applying manifests
* ``operations``: requests to the operator
* ``recovery``: archives, restores, temporary clones and recovery of single tables

Nothing here prints, prompts or knows the options of a command.
"""
