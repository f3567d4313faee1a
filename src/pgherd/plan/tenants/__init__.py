"""Plans for ``PostgresDatabase`` objects. They run beside the cluster's pass (:mod:`pgherd.controllers.tenants`)."""
