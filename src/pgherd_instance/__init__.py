"""Programs of a database pod.

The pod reads the environment variables of the Spilo image (the "Spilo contract", spec instance 1), writes Patroni's
configuration, and supervises Patroni. Nothing here imports ``pgherd``. Each folder imports only the folders below it:

* ``supervisor`` prepares the pod, and is the parent of its processes. It also tries this in a new image.
* ``patroni`` runs Patroni with our patches.
* ``jobs`` do one task and exit, such as a backup, a restore, an upgrade or an import.
* ``sampler`` records the server's load, forwards its log and serves its metrics.
* ``generations`` knows the data on the volume, and switches between them.
* ``replication`` has the slots, publications and subscriptions of logical replication.
* ``postgres`` runs PostgreSQL's programs, and connects to its servers.
* ``dcs`` reads and writes Patroni's store.
* ``config`` turns the environment into Patroni's configuration.
* ``system`` has paths, files, locks, signals and processes.

``supervise``, ``token_login``, ``patroni`` and ``pooler`` are started with ``python -m``, so their names must stay.
"""

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"
