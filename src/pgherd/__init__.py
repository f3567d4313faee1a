"""pgherd runs PostgreSQL clusters on Kubernetes."""

__version__ = "0.4.0"
