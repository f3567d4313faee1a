"""pgherd runs PostgreSQL clusters on Kubernetes."""

__version__ = "0.5.0"
