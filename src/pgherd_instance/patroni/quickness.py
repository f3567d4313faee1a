"""Previous name of :mod:`pgherd_instance.patroni.startup_time`.

Under localkube, Patroni keeps running while pgherd is updated. Each time it starts PostgreSQL, a new interpreter
imports ``start_postmaster`` by the name that the function had when Patroni started.
"""

from pgherd_instance.patroni.startup_time import start_postmaster

__all__ = ["start_postmaster"]
