"""Programs of a database pod.

The pod reads the environment variables of the Spilo image (the "Spilo contract", spec instance 1), writes Patroni's
configuration, and supervises Patroni. The contract is the only link to the operator: nothing here imports ``pgherd``.

* ``config`` turns the environment into Patroni's configuration.
* ``main`` prepares the pod and then executes ``supervise``, the parent process of Patroni.
* ``patroni`` runs Patroni with our patches.
* ``data`` fills the data directory of a replica or a clone.
* ``bootstrap`` and ``server`` work on the running PostgreSQL server.
* ``sampler`` records the server's load, forwards its log and serves its metrics.
* ``archive`` takes and verifies base backups. ``dumps`` takes and restores logical backups.
* ``upgrade`` and ``logical_upgrade`` change the major version. ``upgrade`` also restores in place.
* ``transfer`` imports and exports running databases.

``supervise``, ``token_login``, ``patroni`` and ``pooler`` are started with ``python -m``, so their names must stay.
"""

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"
